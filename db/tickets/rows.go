package tickets

import (
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// This file has the SQL that writes a ticket. The values of each AddRow follow the fields of its statement line by
// line.

var insertTickets = pg.NewBulk(`INSERT INTO tickets
	(id, version, state, caller, created_at, updated_at, expires_at, stage, stage_since, paused_us, tiers, reminders,
	 wake_at, approved_at, execute_by, epoch, finished_at, problem, callback_state, callback_seq, refusals, head_hash, stalled, amended_plan,
	 claimed_by, execution_started_at,
	 grant_state, summary_hmac, summary)
	SELECT id, version, state, caller, created_at, created_at, expires_at, 0, created_at, 0, tiers::int[], 0,
	 wake_at, approved_at, execute_by, epoch, finished_at, problem, callback_state, callback_seq, 0, head_hash, stalled, amended_plan,
	 claimed_by, execution_started_at,
	 grant_state, summary_hmac, summary
	FROM $rows`, `
	id text, version bigint, state text, caller text, created_at timestamptz, expires_at timestamptz, tiers text,
	wake_at timestamptz, approved_at timestamptz, execute_by timestamptz, finished_at timestamptz, problem jsonb,
	callback_state text, callback_seq bigint, head_hash bytea, stalled jsonb, amended_plan jsonb,
	epoch bigint, claimed_by text, execution_started_at timestamptz,
	grant_state jsonb, summary_hmac text, summary bytea`)

// queueTicketInsert inserts a new ticket. submitted is its plan before any escalation at opening.
func (s *Store) queueTicketInsert(tx *Tx, t approvals.Ticket, submitted approvals.Plan) error {
	summary, err := encryption.SealSummary(s.box, t)
	if err != nil {
		return err
	}
	tx.AddRow(insertTickets,
		t.ID, t.Version, string(t.State), t.Caller, t.CreatedAt, t.ExpiresAt, pg.IntArray(t.Tiers),
		pg.Null(t.WakeAt), pg.Null(t.ApprovedAt), pg.Null(t.ExecuteBy), pg.Null(t.FinishedAt), pg.OptionalJSON(t.Problem),
		string(t.CallbackState), t.CallbackSeq, t.Head[:], pg.OptionalJSON(t.Stalled), changedPlan(submitted, t.Plan),
		t.Epoch, pg.NullText(t.Worker), pg.Null(t.ExecutionStartedAt),
		pg.OptionalJSON(t.Grant), pg.NullText(t.SummaryDigest), summary)
	return nil
}

var updateTickets = pg.NewBulk(`UPDATE tickets t SET
	version = u.version, state = u.state, updated_at = u.updated_at, head_hash = u.head_hash,
	stage = u.stage, stage_since = u.stage_since, paused_us = u.paused_us, paused_hours_us = u.paused_hours_us,
	tiers = u.tiers::int[], reminders = u.reminders, wake_at = u.wake_at, question = u.question, questions = u.questions, stalled = u.stalled,
	approved_at = u.approved_at, execute_by = u.execute_by, released_at = u.released_at, epoch = u.epoch, claimed_by = u.claimed_by,
	execution_started_at = u.execution_started_at, finished_at = u.finished_at, cancel_requested_at = u.cancel_requested_at,
	result = u.result, problem = u.problem, callback_state = u.callback_state, callback_seq = u.callback_seq, refusals = u.refusals,
	superseded_by = u.superseded_by, shredded_at = u.shredded_at, reported = u.reported,
	amended_plan = coalesce(u.amended_plan, t.amended_plan), viewers = coalesce(u.viewers, t.viewers),
	grant_state = coalesce(u.grant_state, t.grant_state), lapses = coalesce(u.lapses, t.lapses),
	preview_hmac = coalesce(u.preview_hmac, t.preview_hmac), preview = coalesce(u.preview, t.preview)
	FROM $rows WHERE t.id = u.id AND t.version = u.old_version`, `
	id text, old_version bigint,
	version bigint, state text, updated_at timestamptz, head_hash bytea,
	stage int, stage_since timestamptz, paused_us bigint, paused_hours_us bigint,
	tiers text, reminders int, wake_at timestamptz, question jsonb, questions int, stalled jsonb,
	approved_at timestamptz, execute_by timestamptz, released_at timestamptz, epoch bigint, claimed_by text,
	execution_started_at timestamptz, finished_at timestamptz, cancel_requested_at timestamptz,
	result jsonb, problem jsonb, callback_state text, callback_seq bigint, refusals int,
	superseded_by text, shredded_at timestamptz, reported jsonb,
	amended_plan jsonb, viewers jsonb, grant_state jsonb, lapses jsonb,
	preview_hmac text, preview bytea`).Guard("tickets")

// queueTicketUpdate writes t, provided that its row still has the version of before.
func (s *Store) queueTicketUpdate(tx *Tx, before, t approvals.Ticket) (err error) {
	var preview []byte
	if t.PreviewDigest != before.PreviewDigest {
		if preview, err = encryption.SealPreview(s.box, t); err != nil {
			return err
		}
	}
	tx.AddRow(updateTickets,
		before.ID, before.Version,
		t.Version, string(t.State), t.UpdatedAt, slices.Clone(t.Head[:]), // a slice of t would keep all of it on the heap
		t.Stage, t.StageSince, t.Paused.Microseconds(), t.PausedHours.Microseconds(),
		pg.IntArray(t.Tiers), t.Reminders, pg.Null(t.WakeAt), pg.OptionalJSON(t.Question), t.Questions, pg.OptionalJSON(t.Stalled),
		pg.Null(t.ApprovedAt), pg.Null(t.ExecuteBy), pg.Null(t.ReleasedAt), t.Epoch, pg.NullText(t.Worker),
		pg.Null(t.ExecutionStartedAt), pg.Null(t.FinishedAt), pg.Null(t.CancelRequestedAt),
		pg.OptionalJSON(t.Result), pg.OptionalJSON(t.Problem), string(t.CallbackState), t.CallbackSeq, t.Refusals,
		pg.NullText(t.SupersededBy), pg.Null(t.ShreddedAt), reportedValues(t),
		changedPlan(before.Plan, t.Plan), changedViewers(before, t), changedGrant(before, t), changedLapses(before, t),
		pg.NullText(t.PreviewDigest), preview)
	return nil
}

// changedPlan returns the new plan, or nil if it is unchanged, so that most updates do not rewrite
// that large column. Only a tier or Joined changes the roster, and only a new round adds stages.
func changedPlan(before, after approvals.Plan) *string {
	samePeople := len(after.Roster) == len(before.Roster) && maps.Equal(after.Delegates, before.Delegates) &&
		maps.EqualFunc(after.Joined, before.Joined, maps.Equal)
	if after.Round == before.Round && after.Reopened == before.Reopened && samePeople {
		return nil
	}
	return pg.OptionalJSON(new(after))
}

// reportedValues returns the values from the response, or nil if there are none.
func reportedValues(t approvals.Ticket) *string {
	if len(t.Reported) == 0 {
		return nil
	}
	return new(pg.MustJSON(t.Reported))
}

// changedViewers returns the viewers, or nil if none was added.
func changedViewers(before, after approvals.Ticket) *string {
	if len(after.Viewers) == len(before.Viewers) {
		return nil
	}
	return new(pg.MustJSON(after.Viewers))
}

var insertCalls = pg.NewBulk(`WITH keys AS (INSERT INTO ticket_keys (ticket_id, key) SELECT ticket_id, key FROM $rows)
	INSERT INTO calls
	(ticket_id, upstream, method, path, query, headers, body, sealed, digest, on_behalf_of, justification, metadata,
	 callback_url, callback_events, callback_payload, callback_default, plan, not_before, supersedes)
	SELECT ticket_id, upstream, method, path, query, '[]', '', sealed, digest, on_behalf_of, justification, metadata,
	 callback_url, string_to_array(callback_events, ','), callback_payload, callback_default, plan, not_before, supersedes
	FROM $rows`, `
	ticket_id text, upstream text, method text, path text, query text, sealed bytea,
	digest text, on_behalf_of text, justification text, metadata jsonb,
	callback_url text, callback_events text, callback_payload text, callback_default boolean, plan jsonb, not_before timestamptz, supersedes text,
	key bytea`)

// queueCall inserts the encrypted call of a new ticket, and the key that encrypts it.
func (s *Store) queueCall(tx *Tx, t approvals.Ticket, submitted approvals.Plan) error {
	sealed, err := encryption.SealCall(s.box, t.ID, t.Call)
	if err != nil {
		return err
	}
	key, err := encryption.Wrap(s.box, t.Call.Key, t.ID)
	if err != nil {
		return err
	}
	metadata := "{}"
	if t.Metadata != nil {
		metadata = pg.MustJSON(t.Metadata)
	}
	var url *string
	var events []string
	var payload string
	var byDefault bool
	if t.Callback != nil {
		url, payload, byDefault = &t.Callback.URL, t.Callback.Payload, t.Callback.Default
		for _, e := range t.Callback.Events {
			events = append(events, string(e))
		}
	}
	tx.AddRow(insertCalls,
		t.ID, t.Call.Upstream, t.Call.Method, t.Call.Path, t.Folded().Call.Query, sealed,
		t.Digest, t.OnBehalfOf, t.Justification, metadata,
		url, strings.Join(events, ","), payload, byDefault, pg.MustJSON(submitted), pg.Null(t.NotBefore), pg.NullText(t.Supersedes),
		key)
	return nil
}

// The view ticket_events rebuilds the signed bytes of a row. The cast refuses data that the view could not read, such as a NUL.
var insertEvents = pg.NewBulk(`INSERT INTO audit_events ($names) SELECT * FROM $rows WHERE signed_data::jsonb IS NOT NULL`, `
	ticket_id text, seq bigint, type text, at timestamptz, state text,
	actor_kind text, actor_name text, actor_via text, actor_ref text,
	signed_data json, prev_hash bytea, hash bytea, key_id text, signature bytea`)

func queueEvent(tx *Tx, entry audit.Entry) {
	e := entry.Event
	tx.AddRow(insertEvents,
		e.TicketID, e.Seq, string(e.Type), e.At, string(e.State),
		string(e.Actor.Kind), e.Actor.Name, e.Actor.Via, e.Actor.Ref,
		string(entry.Data), entry.Prev[:], entry.Hash[:], entry.KeyID, entry.Signature)
}

var insertDecisions = pg.NewBulk(`INSERT INTO decisions
	(ticket_id, seq, person, in_place_of, stage, verdict, comment, digest, groups, via, ref, message_ts, at, channel, rendered, assertion, grant_terms)
	SELECT ticket_id, seq, person, in_place_of, stage, verdict, comment, digest, ARRAY(SELECT jsonb_array_elements_text(groups)),
	 via, ref, message_ts, at, channel, rendered, assertion, grant_terms
	FROM $rows`, `
	ticket_id text, seq bigint, person text, in_place_of text, stage int, verdict text, comment text, digest text, groups jsonb,
	via text, ref text, message_ts text, at timestamptz, channel text, rendered text, assertion jsonb, grant_terms jsonb`)

func queueDecision(tx *Tx, e approvals.Event) {
	d := e.Data.Decision
	tx.AddRow(insertDecisions,
		e.TicketID, e.Seq, d.Person, d.For, d.Stage, string(d.Verdict), d.Comment, d.Digest, pg.MustJSON(pg.List(d.Groups)),
		d.Via, d.Ref, d.MessageTS, d.At, d.Channel, d.Rendered, pg.OptionalJSON(d.Assertion), pg.OptionalJSON(d.Grant))
}

var insertResults = pg.NewBulk(`INSERT INTO results ($names, headers, body) SELECT *, '[]', '' FROM $rows`, `
	ticket_id text, seq bigint, status int, sealed bytea, size bigint, digest text, truncated boolean, duration_ms bigint, executed_at timestamptz`)

func queueResult(tx *Tx, e approvals.Event, sealed []byte) {
	r := e.Data.Result
	tx.AddRow(insertResults, e.TicketID, e.Seq, r.Status, sealed, r.Size, r.Digest, r.Truncated, r.DurationMS, r.ExecutedAt)
}
