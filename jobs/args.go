package jobs

import (
	"time"

	"github.com/riverqueue/river"
)

// Each job kind has a queue of the same name, so a slow kind delays no other, and pausing "execute" stops all upstream
// calls. notify_all and update_cards use the queues of notify and update_card.
const (
	kindNotify     = "notify"
	kindUpdateCard = "update_card"
	kindRemind     = "remind"
	kindEscalate   = "escalate"
	kindExpire     = "expire"
	kindRelease    = "release"
	kindPreview    = "preview"
	kindExecute    = "execute"
	kindDeliver    = "deliver"
	kindReencrypt  = "reencrypt"
)

var kinds = []string{kindNotify, kindUpdateCard, kindRemind, kindEscalate, kindExpire, kindRelease, kindPreview, kindExecute, kindDeliver, kindReencrypt, kindMail}

// NotifyArgs is the job that announces an event to people.
type NotifyArgs struct {
	TicketID string `json:"ticket_id"`
	Seq      int64  `json:"seq"`
}

// UpdateCardArgs is the job that updates a ticket's Slack cards.
type UpdateCardArgs struct {
	TicketID string `json:"ticket_id"`
}

// NotifyAllArgs is the job that announces several events that were committed together.
type NotifyAllArgs struct {
	Events []NotifyArgs `json:"events"`
}

// UpdateCardsArgs is the job that updates the cards of several tickets that were changed together.
type UpdateCardsArgs struct {
	TicketIDs []string `json:"ticket_ids"`
}

// RemindArgs is the job that sends reminder Number of a stage.
type RemindArgs struct {
	TicketID string `json:"ticket_id"`
	Stage    int    `json:"stage"`
	Number   int    `json:"number"`
}

// EscalateArgs is the job that escalates a stage to a tier. Tiers count from 1.
type EscalateArgs struct {
	TicketID string `json:"ticket_id"`
	Stage    int    `json:"stage"`
	Tier     int    `json:"tier"`
}

// ExpireArgs is the job that expires a ticket at its deadline.
type ExpireArgs struct {
	TicketID string `json:"ticket_id"`
}

// ReleaseArgs is the job that releases an approved ticket at its not_before time.
type ReleaseArgs struct {
	TicketID string `json:"ticket_id"`
}

// previewArgs is the job that reads a ticket's preview.
type previewArgs struct {
	TicketID string `json:"ticket_id"`
}

// Kind implements river.JobArgs.
func (previewArgs) Kind() string { return kindPreview }

// InsertOpts sets the queue and the attempts. They cover database errors; a failed GET is not repeated.
func (previewArgs) InsertOpts() river.InsertOpts { return opts(kindPreview, 8) }

// ExecuteArgs is the job that makes the upstream call of an approved ticket.
type ExecuteArgs struct {
	TicketID string `json:"ticket_id"`
	// RequestedUntil is set by [Runner.RequestSend].
	RequestedUntil time.Time `json:"requested_until,omitzero"`
}

// DeliverArgs is the job that posts the callback for an event.
type DeliverArgs struct {
	TicketID string `json:"ticket_id"`
	Seq      int64  `json:"seq"`
}

// ReencryptArgs is the job that re-encrypts the tickets' data keys with the keyset's primary key.
type ReencryptArgs struct{}

// Kind implements river.JobArgs.
func (NotifyArgs) Kind() string { return kindNotify }

// Kind implements river.JobArgs.
func (UpdateCardArgs) Kind() string { return kindUpdateCard }

// Kind implements river.JobArgs.
func (NotifyAllArgs) Kind() string { return "notify_all" }

// Kind implements river.JobArgs.
func (UpdateCardsArgs) Kind() string { return "update_cards" }

// Kind implements river.JobArgs.
func (RemindArgs) Kind() string { return kindRemind }

// Kind implements river.JobArgs.
func (EscalateArgs) Kind() string { return kindEscalate }

// Kind implements river.JobArgs.
func (ExpireArgs) Kind() string { return kindExpire }

// Kind implements river.JobArgs.
func (ReleaseArgs) Kind() string { return kindRelease }

// Kind implements river.JobArgs.
func (ExecuteArgs) Kind() string { return kindExecute }

// Kind implements river.JobArgs.
func (DeliverArgs) Kind() string { return kindDeliver }

// Kind implements river.JobArgs.
func (ReencryptArgs) Kind() string { return kindReencrypt }

// notifyAttempts is enough to outlast a database outage of several hours. See retryWait.
const notifyAttempts = 100

// InsertOpts sets the queue and the attempts.
func (NotifyArgs) InsertOpts() river.InsertOpts { return opts(kindNotify, notifyAttempts) }

// InsertOpts sets the queue and the attempts.
func (UpdateCardArgs) InsertOpts() river.InsertOpts { return opts(kindUpdateCard, notifyAttempts) }

// InsertOpts sets the queue and the attempts.
func (NotifyAllArgs) InsertOpts() river.InsertOpts { return opts(kindNotify, notifyAttempts) }

// InsertOpts sets the queue and the attempts.
func (UpdateCardsArgs) InsertOpts() river.InsertOpts { return opts(kindUpdateCard, notifyAttempts) }

// InsertOpts sets the queue and the attempts.
func (RemindArgs) InsertOpts() river.InsertOpts { return opts(kindRemind, 12) }

// InsertOpts sets the queue and the attempts.
func (EscalateArgs) InsertOpts() river.InsertOpts { return opts(kindEscalate, 12) }

// InsertOpts sets the queue and the attempts.
func (ExpireArgs) InsertOpts() river.InsertOpts { return opts(kindExpire, 12) }

// InsertOpts sets the queue and the attempts.
func (ReleaseArgs) InsertOpts() river.InsertOpts { return opts(kindRelease, 12) }

// InsertOpts sets the queue and the attempts. A retry is safe, because the claim in the ticket's row prevents a second
// execution.
func (ExecuteArgs) InsertOpts() river.InsertOpts { return opts(kindExecute, 5) }

// InsertOpts sets the queue and the attempts. These attempts cover database errors. Failed callbacks have their own
// schedule.
func (DeliverArgs) InsertOpts() river.InsertOpts { return opts(kindDeliver, 5) }

// InsertOpts sets the queue and the attempts, and allows only one unfinished job.
func (ReencryptArgs) InsertOpts() river.InsertOpts {
	out := opts(kindReencrypt, 12)
	out.UniqueOpts = river.UniqueOpts{ByArgs: true, ByState: unfinished}
	return out
}

func opts(queue string, attempts int) river.InsertOpts {
	return river.InsertOpts{Queue: queue, MaxAttempts: attempts}
}
