package: api
generate:
  echo-server: true
  models: true
output: api/openapi.gen.go
output-options:
  # The overlay removes the bodies from the operations, so no operation refers to their schemas.
  skip-prune: true
  prefer-skip-optional-pointer: true
  name-normalizer: ToCamelCaseWithInitialisms
  # routes.go adds these routes by hand.
  exclude-operation-ids: [slackInteraction, slackCommand, slackEvent, problemPage]
  overlay: {path: api/oapi-overlay.yaml}
