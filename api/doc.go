// Package api serves Countersign's HTTP API as described in openapi.yaml. It also mounts the proxy, the console and the
// Slack handlers.
//
// A request passes the middleware in routes.go (request id, logging, recovery, authentication, limits), is decoded
// strictly, and reaches a handler. The handler applies an operation of package approvals through the [Store] and
// renders the result. Handlers make no approval decisions. problem.go maps every error to a problem document and its
// HTTP status.
//
// # Runs
//
// A run is a ticket whose call is never sent. StartRun (runs.go, approvals/run.go) takes the place of the send intent:
// it rechecks the approvals, and creates a grant for the run's key. Config.InRun marks each call that the run covers,
// and the submit transaction counts it.
package api
