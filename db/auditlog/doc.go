// Package auditlog stores the audit log: the order of all events, its Merkle tree and its checkpoints.
// It also writes the service events, which belong to no ticket.
package auditlog
