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
  # Slack signs the raw body, which the generated handler would consume as a form.
  # A new operation is routed by hand too: generating it would add a method to the released ServerInterface.
  exclude-operation-ids: [slackInteraction, slackCommand, slackEvent, problemPage, listGrants, revokeGrant]
  overlay: {path: api/oapi-overlay.yaml}
