# Package api has the types of bodies and responses. Only routes and parameters are generated here.
overlay: 1.0.0
info: {title: Generate routes only, version: "1"}
actions:
  # The handlers parse query parameters, so that each error names its parameter.
  - {target: "$.paths.*.*.parameters[?(@.in == 'query' && @.schema.type != 'array')].schema", update: {x-go-type: string}}
  - {target: "$.webhooks", remove: true}
  - {target: "$.paths['/proxy/{upstream}/{path}']", remove: true}
  - {target: "$.paths.*.*.requestBody", remove: true}
  - {target: "$.paths.*.*.responses.*", remove: true}
