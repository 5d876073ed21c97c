// Package gate is the client that oapi-codegen generates from openapi.yaml, with its default settings.
package gate

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -generate types,client -package gate -o client.gen.go ../../../../openapi.yaml
