package db

import "countersign/db/internal/tickets"

// These are values of [KeyReusedError.Why].
const (
	KeyTooLate        = tickets.TooLate
	KeyOfFormerCaller = tickets.FormerCaller
)
