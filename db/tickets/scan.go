package tickets

import (
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/internal/call/display"
	"countersign/internal/envelope"
)

// Columns select a ticket and its call, without the headers, the body and the decisions.
const Columns = `
	t.id, t.version, t.state, t.caller, t.created_at, t.updated_at, t.expires_at, t.stage, t.stage_since, t.paused_us,
	t.paused_hours_us, t.tiers, t.reminders, t.wake_at, t.question, t.questions, t.stalled, t.approved_at, t.execute_by,
	t.released_at, t.epoch, t.claimed_by, t.execution_started_at, t.finished_at, t.cancel_requested_at, t.superseded_by, t.shredded_at,
	t.result, t.problem, t.callback_state, t.callback_seq, t.refusals, t.viewers, t.grant_state, t.head_hash,
	c.upstream, c.method, c.path, c.query, c.digest, c.on_behalf_of, c.justification, c.metadata, c.callback_url,
	c.callback_events, c.callback_payload, c.callback_default, c.not_before, c.supersedes, coalesce(t.amended_plan, c.plan), t.summary_hmac, t.summary,
	t.preview_hmac, t.preview, t.lapses, t.reported,
	CASE WHEN t.state = 'cancelled' OR t.cancel_requested_at IS NOT NULL OR t.state IN ('succeeded', 'failed') AND t.result IS NULL
		THEN ticket_ending(t.id) END,
	CASE WHEN t.state IN ('executing', 'outcome_unknown') AND NOT c.plan ? 'run' THEN attempt_events(t.id) END,
	` + pg.Finding + `,
	CASE WHEN t.amended_plan IS NOT NULL THEN
		(SELECT jsonb_agg(name) FROM jsonb_array_elements(t.amended_plan->'excluded') name WHERE (c.plan->'excluded' @> name) IS NOT true) END,
	` + callbackRepeated

// callbackRepeated selects [approvals.Ticket.CallbackRepeated]. That takes two events after the callback's own.
const callbackRepeated = `CASE WHEN t.callback_state IN ('pending', 'exhausted') AND t.callback_seq > 0 AND t.version > t.callback_seq + 1
	THEN EXISTS (SELECT FROM delivery_attempts a WHERE a.ticket_id = t.id AND a.seq = t.callback_seq AND a.status BETWEEN 200 AND 299 OFFSET 0) ELSE false END`

// rowColumns add the key of a ticket that has a summary or a preview to Columns. scanListed reads them.
const rowColumns = Columns + `, CASE WHEN t.summary IS NOT NULL OR t.preview IS NOT NULL THEN ` + encryption.KeyOf + ` END`

// outlineColumns select a ticket with its decisions. They omit the call's headers and body, and the comments of approvals.
// The list of tickets reads them.
const outlineColumns = rowColumns + `,
	coalesce((SELECT json_agg(json_build_object(
		'person', d.person, 'for', d.in_place_of, 'verdict', d.verdict, 'stage', d.stage, 'digest', d.digest,
		'at', d.at, 'groups', d.groups, 'via', d.via, 'ref', d.ref, 'message_ts', d.message_ts,
		'comment', CASE WHEN d.verdict = 'deny' THEN d.comment END, 'assertion', CASE WHEN d.assertion IS NOT NULL THEN '{}'::jsonb END, 'grant', d.grant_terms) ORDER BY d.seq)
		FROM decisions d WHERE d.ticket_id = t.id), '[]'), ` + uncounted

// FullColumns add the headers, the body and the decisions to Columns. ScanFull reads them.
const FullColumns = Columns + `, c.headers, c.body, c.sealed, ` + encryption.KeyOf + `,
	coalesce((SELECT json_agg(json_build_object(
		'person', d.person, 'for', d.in_place_of, 'verdict', d.verdict, 'stage', d.stage, 'comment', d.comment, 'digest', d.digest,
		'at', d.at, 'groups', d.groups, 'via', d.via, 'ref', d.ref, 'message_ts', d.message_ts,
		'channel', d.channel, 'rendered', d.rendered, 'assertion', d.assertion, 'grant', d.grant_terms) ORDER BY d.seq)
		FROM decisions d WHERE d.ticket_id = t.id), '[]'),
	` + uncounted

// uncounted selects [approvals.Ticket.Uncounted].
const uncounted = `CASE WHEN t.finished_at IS NOT NULL AND t.lapses IS NULL AND cardinality(t.tiers) > 0 THEN uncounted_approvals(t.id) END`

// From joins a ticket t with its call c.
const From = ` FROM tickets t JOIN calls c ON c.ticket_id = t.id `

// Row holds the scan targets of a ticket.
type Row struct {
	T                   approvals.Ticket
	head                []byte
	paused, pausedHours int64 // in microseconds
	callbackURL         *string
	callbackPayload     string
	callbackDefault     bool
	events              []approvals.EventType
	times               [9]*time.Time
	texts               [5]*string
	summary, preview    []byte // encrypted
	lapses              lapses
	attemptEvents       []approvals.Event
}

// Targets returns the scan targets for Columns.
func (r *Row) Targets() []any {
	t := &r.T
	return []any{
		&t.ID, &t.Version, &t.State, &t.Caller, &t.CreatedAt, &t.UpdatedAt, &t.ExpiresAt, &t.Stage, &t.StageSince, &r.paused,
		&r.pausedHours, &t.Tiers, &t.Reminders, &r.times[0], &t.Question, &t.Questions, &t.Stalled, &r.times[1], &r.times[2],
		&r.times[3], &t.Epoch, &r.texts[0], &r.times[4], &r.times[5], &r.times[6], &r.texts[1], &r.times[8],
		&t.Result, &t.Problem, &t.CallbackState, &t.CallbackSeq, &t.Refusals, &t.Viewers, &t.Grant, &r.head,
		&t.Call.Upstream, &t.Call.Method, &t.Call.Path, &t.Call.Query, &t.Digest, &t.OnBehalfOf, &t.Justification,
		&t.Metadata, &r.callbackURL, &r.events, &r.callbackPayload, &r.callbackDefault, &r.times[7], &r.texts[2], &t.Plan,
		&r.texts[3], &r.summary, &r.texts[4], &r.preview, &r.lapses, &t.Reported, &t.Ending, &r.attemptEvents, &t.Finding, &t.ExcludedLater,
		&t.CallbackRepeated,
	}
}

// Ticket returns the scanned ticket, with nulls as zero values and times in UTC.
func (r *Row) Ticket() approvals.Ticket {
	t := r.T
	t.Head = [32]byte(r.head)
	t.Paused, t.PausedHours = time.Duration(r.paused)*time.Microsecond, time.Duration(r.pausedHours)*time.Microsecond
	for i, to := range []*time.Time{
		&t.WakeAt, &t.ApprovedAt, &t.ExecuteBy, &t.ReleasedAt, &t.ExecutionStartedAt, &t.FinishedAt, &t.CancelRequestedAt,
		&t.NotBefore, &t.ShreddedAt,
	} {
		if r.times[i] != nil {
			*to = r.times[i].UTC()
		}
	}
	for i, to := range []*string{&t.Worker, &t.SupersededBy, &t.Supersedes, &t.SummaryDigest, &t.PreviewDigest} {
		if r.texts[i] != nil {
			*to = *r.texts[i]
		}
	}
	t.CreatedAt, t.UpdatedAt = t.CreatedAt.UTC(), t.UpdatedAt.UTC()
	t.ExpiresAt, t.StageSince = t.ExpiresAt.UTC(), t.StageSince.UTC()
	if t.Ending != nil {
		t.Ending.At = t.Ending.At.UTC()
	}
	if t.Finding != nil {
		t.Finding.At = t.Finding.At.UTC()
	}
	for _, e := range r.attemptEvents {
		e.At = e.At.UTC()
		t.Attempts = t.Attempts.After(e)
	}
	if len(t.Metadata) == 0 {
		t.Metadata = nil
	}
	if r.callbackURL != nil {
		t.Callback = &approvals.Callback{URL: *r.callbackURL, Payload: r.callbackPayload, Default: r.callbackDefault}
		if len(r.events) > 0 {
			t.Callback.Events = r.events
		}
	}
	for i := range t.Decisions {
		t.Decisions[i].At = t.Decisions[i].At.UTC()
		t.Decisions[i].LapsedAt = r.lapses[i+1].UTC()
		if len(t.Decisions[i].Groups) == 0 {
			t.Decisions[i].Groups = nil
		}
	}
	if len(t.Decisions) == 0 {
		t.Decisions = nil
	}
	if len(t.Call.Headers) == 0 {
		t.Call.Headers = nil
	}
	if len(t.Call.Body) == 0 {
		t.Call.Body = nil
	}
	return t
}

// ScanFull scans FullColumns followed by more, and decrypts the call's headers and body and the summary.
func ScanFull(box *envelope.Box, r pgx.Row, more ...any) (approvals.Ticket, audit.Hash, error) {
	var x Row
	var sealed []byte
	var wrappedKey encryption.KeptKey
	targets := append(x.Targets(), &x.T.Call.Headers, &x.T.Call.Body, &sealed, &wrappedKey, &x.T.Decisions, &x.T.Uncounted)
	if err := r.Scan(append(targets, more...)...); err != nil {
		return approvals.Ticket{}, audit.Hash{}, err
	}
	t, err := x.Decrypt(box, sealed, wrappedKey)
	if err != nil {
		return approvals.Ticket{}, audit.Hash{}, err
	}
	return t, audit.Hash(x.head), nil
}

// Decrypt is [Row.Ticket] with the call, the summary and the preview decrypted. With an error, it returns the rest of the ticket.
func (r *Row) Decrypt(box *envelope.Box, sealedCall []byte, wrappedKey encryption.KeptKey) (approvals.Ticket, error) {
	err := encryption.OpenCall(box, sealedCall, wrappedKey, r.T.ID, &r.T.Call)
	t := r.Ticket()
	if err == nil {
		err = encryption.OpenSummary(r.summary, t.Call.Key, &t)
	}
	if err == nil {
		err = encryption.OpenPreview(r.preview, t.Call.Key, &t)
	}
	return t, err
}

// scanListed scans rowColumns, followed by the decisions if the query selects them. A summary that cannot be decrypted
// is left out, so that one damaged row does not fail a list. Reading that ticket reports the damage.
func (s *Store) scanListed(r pgx.CollectableRow) (approvals.Ticket, error) {
	var x Row
	var wrappedKey encryption.KeptKey
	targets := append(x.Targets(), &wrappedKey, &x.T.Decisions, &x.T.Uncounted)
	selected := min(len(r.FieldDescriptions()), len(targets)) // pgx refuses a column without a target
	if err := r.Scan(targets[:selected]...); err != nil {
		return approvals.Ticket{}, err
	}
	t := x.Ticket()
	if key, err := encryption.Unwrap(s.box, wrappedKey, t.ID); err == nil {
		_ = encryption.OpenSummary(x.summary, key, &t)
		_ = encryption.OpenPreview(x.preview, key, &t)
	}
	if t.Plan.Sensitive && t.Call.Method != http.MethodGet { // it may have a body, and a list records no view
		t = display.WithoutCopiedFields(t)
	}
	return t, nil
}
