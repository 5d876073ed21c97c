package policy

import "countersign/approvals"

// Batches reports whether a ticket is listed with similar ones for a common decision. No rule can ask for that yet.
func (c *Config) Batches(approvals.Ticket) bool { return false }
