package: api
generate:
  echo-server: true
  strict-server: true
  models: true
output: api/openapi.gen.go
output-options:
  # Problem is used by hand-written code only.
  skip-prune: true
  prefer-skip-optional-pointer: true
  name-normalizer: ToCamelCaseWithInitialisms
  # These interfaces are released, so the list is fixed. internal/routes generates every later operation.
  include-operation-ids:
    [jwks, healthz, openapi, readyz, listAuditEvents, listCallbackEndpoints, getCallbackEndpoint,
     listCallbackEndpointDeliveries, disableCallbackEndpoint, enableCallbackEndpoint, recoverCallbackEndpoint,
     getCallbackEndpointStats, testCallbackEndpoint, verifyCallbackEndpoint, listDeliveries, getDelivery,
     redeliverDelivery, redeliverDeliveries, listEvents, explainCall, getRecovery, listTickets, submitTicket, getTicket,
     answerTicket, cancelTicket, decideTicket, listTicketEvents, askTicket, getTicketReceipt, resolveTicket,
     getTicketResult, shredTicket]
  overlay: {path: api/oapi-overlay.yaml}
