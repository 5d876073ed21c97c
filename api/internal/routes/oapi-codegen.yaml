package: routes
generate: {echo-server: true, models: true}
output: api/internal/routes/routes.gen.go
output-options:
  prefer-skip-optional-pointer: true
  name-normalizer: ToCamelCaseWithInitialisms
  # The operations that package api generates, and those that read the raw request.
  exclude-operation-ids:
    [jwks, healthz, openapi, readyz, listAuditEvents, listCallbackEndpoints, getCallbackEndpoint,
     listCallbackEndpointDeliveries, disableCallbackEndpoint, enableCallbackEndpoint, recoverCallbackEndpoint,
     getCallbackEndpointStats, testCallbackEndpoint, verifyCallbackEndpoint, listDeliveries, getDelivery,
     redeliverDelivery, redeliverDeliveries, listEvents, explainCall, getRecovery, listTickets, submitTicket, getTicket,
     answerTicket, cancelTicket, decideTicket, listTicketEvents, askTicket, getTicketReceipt, resolveTicket,
     getTicketResult, shredTicket, slackInteraction, slackCommand, slackEvent, problemPage]
  overlay: {path: api/internal/routes/oapi-overlay.yaml}
