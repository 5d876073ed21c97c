package invariants_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/invariants"
)

// writeInvalid writes an event that no verb would, as a bug could.
func (w *world) writeInvalid(id string, typ approvals.EventType, state approvals.State, change func(t approvals.Ticket, e *approvals.Event)) {
	w.Helper()
	w.advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		e := approvals.Event{
			TicketID: t.ID, Seq: t.Version + 1, Type: typ, At: now.Truncate(time.Microsecond), State: state,
			Actor: approvals.Actor{Kind: approvals.ActorWorker, Name: "w1"},
		}
		change(t, &e)
		tr := approvals.Transition{Ticket: t.After(e), Events: []approvals.Event{e}}
		if tr.Ticket.CallbackSeq == e.Seq {
			tr.Effects = []approvals.Effect{approvals.Deliver{TicketID: t.ID, Seq: e.Seq}}
		}
		return tr, nil
	})
}

// decides records an approval, valid or not.
func (w *world) decides(id, person string, change func(d *approvals.Decision, e *approvals.Event)) {
	w.Helper()
	w.writeInvalid(id, approvals.EventDecided, approvals.Pending, func(t approvals.Ticket, e *approvals.Event) {
		e.Data.Decision = &approvals.Decision{Person: person, Verdict: approvals.Approve, Digest: t.Digest, At: e.At}
		change(e.Data.Decision, e)
		e.Data.Decision.At = e.At
	})
}

func asItIs(*approvals.Decision, *approvals.Event) {}

// sends records a send intent, valid or not.
func (w *world) sends(id string, change func(t approvals.Ticket, e *approvals.Event)) {
	w.Helper()
	w.writeInvalid(id, approvals.EventExecuting, approvals.Executing, func(t approvals.Ticket, e *approvals.Event) {
		e.Data.Epoch, e.Data.Worker, e.Data.Digest = t.Epoch, t.Worker, t.Digest
		change(t, e)
	})
}

func nothing(approvals.Ticket, *approvals.Event) {}

func forAnHour(_ approvals.Ticket, e *approvals.Event) { e.Data.ExecuteBy = new(e.At.Add(time.Hour)) }

// violations are the ways to violate each invariant. Each returns the affected ticket, or "" for the database.
var violations = []struct {
	promise invariants.Promise
	name    string
	seed    func(w *world) string
}{
	{invariants.Lost, "an approved call without a job", func(w *world) string { w.approve(w.open); return w.open }},
	{invariants.Lost, "a timer that does not fire", func(w *world) string { return w.submit(time.Millisecond) }},
	{invariants.Lost, "a claim of a process that is gone", func(w *world) string {
		w.approve(w.open)
		w.claim(w.open)
		w.sql(`DELETE FROM workers`)
		return w.open
	}},
	{invariants.Lost, "a dead worker's claim that is never released", func(w *world) string {
		w.approve(w.open)
		w.claim(w.open)
		w.sql(`UPDATE workers SET heartbeat_at = heartbeat_at - interval '1 day'`)
		return w.open
	}},
	{invariants.Lost, "a ticket that is not there any more", func(w *world) string {
		w.sql(`DELETE FROM calls WHERE ticket_id = $1`, w.open)
		w.sql(`DELETE FROM tickets WHERE id = $1`, w.open)
		return w.open
	}},

	{audit.Doubled, "a call that is made again", func(w *world) string {
		w.approve(w.open)
		w.send(w.open)
		w.sends(w.open, nothing)
		return w.open
	}},
	{audit.Doubled, "a claim on a claimed ticket", func(w *world) string {
		w.approve(w.open)
		w.claim(w.open)
		w.writeInvalid(w.open, approvals.EventClaimed, approvals.Approved, func(t approvals.Ticket, e *approvals.Event) { e.Data.Epoch, e.Data.Worker = t.Epoch+1, "w1" })
		return w.open
	}},
	{audit.Doubled, "a call by who does not hold the ticket", func(w *world) string {
		w.approve(w.open)
		w.claim(w.open)
		w.sends(w.open, func(_ approvals.Ticket, e *approvals.Event) { e.Data.Epoch++ })
		return w.open
	}},

	{audit.Unapproved, "an approval without a yes", func(w *world) string {
		w.writeInvalid(w.open, approvals.EventApproved, approvals.Approved, forAnHour)
		return w.open
	}},
	{audit.Unapproved, "a yes by the requester", func(w *world) string { w.decides(w.open, "dora", asItIs); return w.open }},
	{audit.Unapproved, "a call that nobody has approved", func(w *world) string {
		w.withoutGuards(func() { w.sends(w.open, nothing) })
		return w.open
	}},

	{audit.Altered, "another call than was approved", func(w *world) string {
		w.approve(w.open)
		w.claim(w.open)
		w.sends(w.open, func(_ approvals.Ticket, e *approvals.Event) { e.Data.Digest = strings.Repeat("0", 64) })
		return w.open
	}},
	{audit.Altered, "a yes to another call", func(w *world) string {
		w.decides(w.open, "ana", func(d *approvals.Decision, _ *approvals.Event) { d.Digest = strings.Repeat("0", 64) })
		return w.open
	}},
	{audit.Altered, "another body than was submitted", func(w *world) string {
		w.sql(`UPDATE calls SET sealed = (SELECT sealed FROM calls WHERE ticket_id = $2) WHERE ticket_id = $1`, w.open, w.done)
		return w.open
	}},

	{invariants.Edited, "a row changed without an event", func(w *world) string {
		w.sql(`UPDATE tickets SET reminders = 7 WHERE id = $1`, w.open)
		return w.open
	}},
	{invariants.Edited, "a vote with another person's name", func(w *world) string {
		w.sql(`UPDATE decisions SET person = 'eve' WHERE ticket_id = $1`, w.done)
		return w.done
	}},
	{invariants.Edited, "an event that reads differently", func(w *world) string {
		w.sql(`UPDATE audit_events SET data = '{"reason": "forged"}' WHERE ticket_id = $1 AND seq = 2`, w.done)
		return w.done
	}},

	{invariants.Unrecorded, "an answer to a call that was never begun", func(w *world) string {
		w.sql(`INSERT INTO results SELECT (jsonb_populate_record(r, jsonb_build_object('ticket_id', $1::text, 'seq', 1))).* FROM results r`, w.open)
		return w.open
	}},

	{audit.Reopened, "something after the end", func(w *world) string {
		w.withoutGuards(func() { w.sends(w.done, nothing) })
		return w.done
	}},

	{invariants.Untold, "a callback that is not there", func(w *world) string {
		w.sql(`DELETE FROM deliveries WHERE ticket_id = $1`, w.done)
		return w.done
	}},

	{audit.Guessed, "a success without an answer", func(w *world) string {
		w.approve(w.open)
		w.send(w.open)
		w.writeInvalid(w.open, approvals.EventSucceeded, approvals.Succeeded, func(t approvals.Ticket, e *approvals.Event) { e.Data.Epoch = t.Epoch })
		return w.open
	}},

	{invariants.Leaked, "a secret in an event", func(w *world) string {
		w.writeInvalid(w.open, approvals.EventRefused, approvals.Pending, func(_ approvals.Ticket, e *approvals.Event) {
			e.Data.Refusal = &approvals.Refusal{Tried: "approve", Message: "wrong token " + secret}
		})
		return w.open
	}},
	{invariants.Leaked, "a secret in a job", func(w *world) string {
		w.sql(`INSERT INTO river_job (kind, args, max_attempts, state) VALUES ('execute', jsonb_build_object('token', $1::text), 1, 'available')`, secret)
		return ""
	}},

	{audit.Redecided, "a person who counts twice", func(w *world) string {
		w.decides(w.open, "ana", asItIs)
		w.sql(`DROP INDEX decisions_one_vote_a_person, decisions_one_vote_a_place`)
		w.decides(w.open, "ana", asItIs)
		return w.open
	}},
	{audit.Redecided, "a second approval", func(w *world) string {
		w.approve(w.open)
		w.writeInvalid(w.open, approvals.EventApproved, approvals.Approved, forAnHour)
		return w.open
	}},

	{audit.Late, "a yes after the deadline", func(w *world) string {
		w.decides(w.open, "ana", func(_ *approvals.Decision, e *approvals.Event) { e.At = e.At.Add(time.Hour) })
		return w.open
	}},
	{audit.Late, "a call after its approval has gone stale", func(w *world) string {
		w.approve(w.open)
		w.claim(w.open)
		w.sends(w.open, func(t approvals.Ticket, e *approvals.Event) { e.At = t.ExecuteBy })
		return w.open
	}},

	{invariants.Forged, "an event that nobody has signed", func(w *world) string {
		w.sql(`UPDATE audit_events SET signature = sha512(signature) WHERE ticket_id = $1 AND seq = 2`, w.done)
		return w.done
	}},
	{invariants.Forged, "an event that is gone", func(w *world) string {
		w.sql(`DELETE FROM audit_events WHERE ticket_id = $1 AND seq = 2`, w.done)
		return w.done
	}},
	{invariants.Forged, "another entry of the log", func(w *world) string {
		w.sql(`UPDATE audit_leaves SET hash = sha256(hash) WHERE stream = $1 AND seq = 2`, w.done)
		return w.done
	}},
	{invariants.Forged, "a log that is shorter than was signed", func(w *world) string {
		w.sql(`DELETE FROM audit_leaves WHERE leaf_index = (SELECT max(leaf_index) FROM audit_leaves)`)
		return w.done
	}},
	{invariants.Forged, "a checkpoint that nobody has signed", func(w *world) string {
		w.sql(`UPDATE audit_checkpoints SET note = replace(note, 'test', 'text')`)
		return ""
	}},

	{invariants.Unguarded, "facts that can be changed", func(w *world) string {
		w.sql(`ALTER TABLE audit_events DISABLE TRIGGER no_change`)
		return ""
	}},
	{invariants.Unguarded, "versions without an event", func(w *world) string {
		w.sql(`ALTER TABLE tickets DROP CONSTRAINT version_has_its_event`)
		return ""
	}},
	{invariants.Unguarded, "rows that refer to nothing", func(w *world) string {
		w.sql(`ALTER TABLE results DISABLE TRIGGER ALL`)
		return ""
	}},

	{invariants.Duplicated, "a ticket of two keys", func(w *world) string {
		w.sql(`INSERT INTO idempotency_keys SELECT caller, route, 'another', fingerprint, ticket_id, created_at FROM idempotency_keys WHERE ticket_id = $1`, w.open)
		return w.open
	}},
	{invariants.Duplicated, "a key of another caller", func(w *world) string {
		w.sql(`UPDATE idempotency_keys SET caller = 'other-bot' WHERE ticket_id = $1`, w.open)
		return w.open
	}},
}

// withoutGuards runs f while the database's guards are disabled.
func (w *world) withoutGuards(f func()) {
	w.Helper()
	w.sql(`ALTER TABLE tickets DISABLE TRIGGER guard, DROP CONSTRAINT final_has_finished, DROP CONSTRAINT approved_first, DROP CONSTRAINT answer_is_final`)
	f()
	w.sql(`ALTER TABLE tickets ENABLE TRIGGER guard`)
}

func TestE2EEachViolationIsFoundAndNoOther(t *testing.T) {
	t.Parallel()
	for _, s := range violations {
		t.Run(string(s.promise)+", "+s.name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			id, grace := s.seed(w), time.Duration(0)
			if s.promise == invariants.Lost {
				grace = time.Millisecond
			}
			report := w.check(grace)
			require.NotEmpty(t, report.Findings)
			named := id == ""
			for _, f := range report.Findings {
				require.Equal(t, s.promise, f.Promise, "%+v", report.Findings)
				require.Contains(t, []string{id, ""}, f.Ticket)
				require.NotContains(t, f.Detail, secret)
				named = named || f.Ticket == id
			}
			require.True(t, named, "the ticket is named: %+v", report.Findings)
		})
	}
}

func TestEveryInvariantHasAViolationCase(t *testing.T) {
	t.Parallel()
	for _, p := range invariants.Promises() {
		seeded := false
		for _, s := range violations {
			seeded = seeded || s.promise == p.Promise
		}
		require.True(t, seeded, p.Promise)
	}
}
