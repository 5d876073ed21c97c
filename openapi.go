// Package countersign holds the API contract, so that the server can serve the very
// document it is tested against.
package countersign

import _ "embed"

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -config api/oapi-codegen.yaml openapi.yaml

// OpenAPI is openapi.yaml, the contract of the HTTP API (OpenAPI 3.1, YAML). Do not modify
// the slice.
//
//go:embed openapi.yaml
var OpenAPI []byte
