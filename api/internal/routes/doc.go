// Package routes is generated from the operations of openapi.yaml that the released api.ServerInterface cannot take. A
// new operation appears in [ServerInterface], and package api does not compile until it has the handler.
package routes
