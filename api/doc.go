// Package api serves Countersign's HTTP API as described in openapi.yaml. It also mounts the proxy, the console and the
// Slack handlers.
//
// A request passes the middleware in routes.go (request id, logging, recovery, authentication, limits), is decoded
// strictly, and reaches a handler. The handler applies an operation of package approvals through the [Store] and
// renders the result. Handlers make no approval decisions. errors.go maps every error to a problem document and its
// HTTP status.
//
// This package is not meant for reuse. Its released names stay.
package api
