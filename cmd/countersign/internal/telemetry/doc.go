// Package telemetry exports Prometheus metrics about this process and the database's backlog,
// and OpenTelemetry traces of requests, jobs and statements.
//
// It only observes. Other packages call plain functions from their configuration and import neither
// Prometheus nor OpenTelemetry. They never pass it a body, a header or a secret.
package telemetry
