package db

import "countersign/db/tickets"

type (
	// Join is [tickets.Join].
	Join = tickets.Join
	// JoinMode is [tickets.JoinMode].
	JoinMode = tickets.JoinMode
)

// These values are documented in package [tickets].
const (
	JoinByKey       = tickets.JoinByKey
	JoinUncollected = tickets.JoinUncollected
)
