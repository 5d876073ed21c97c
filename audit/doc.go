// Package audit makes a ticket's trail verifiable. It defines the canonical bytes of each event, a hash chain per
// ticket, and the Merkle log over all events. It uses no network, database or clock, so an auditor can verify the rows
// of ticket_events with this package alone.
package audit
