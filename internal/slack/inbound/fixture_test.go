package inbound_test

import "time"

const (
	handle       = "h_5f0c9c3e7f6e4b8aa1d2c07b94e61f38"
	reviewHandle = "v_0123456789abcdef0123456789abcdef"
	ticketID     = "tkt_01k9w3e8q2h5v7n4c6d0x1r7q4"
)

var start = time.Date(2026, 11, 23, 15, 0, 0, 0, time.UTC)
