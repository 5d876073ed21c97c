package db

import "countersign/db/tickets"

// These are values of [KeyReusedError.Why].
const (
	KeyOfOtherRequest = tickets.OtherRequest
	KeyTooLate        = tickets.TooLate
	KeyOfFormerCaller = tickets.FormerCaller
)
