package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"countersign/audit"
)

// exportedView is a view in schema audit, with the SQL for the key and number of a row; see audit.BundleViewRow.
// A bundle gets only the listed columns, because a verifier would take one of a newer schema for tampering.
type exportedView struct{ name, key, seq, columns string }

var exportedViews = []exportedView{
	{"tickets", "v.ticket", "NULL", `ticket caller state upstream method path rule justification on_behalf_of metadata stage stages created_at expires_at
		approved_at sent_at finished_at approved_after finished_after glass_broken refusals question stalled superseded_by problem
		problem_detail callback digest policy_digest`},
	{"calls", "v.ticket", "NULL", `ticket caller upstream method path query rule state send_state may_have_been_made finding reason requesters approvers report
		created_at approved_at sent_at finished_at slack_channel slack_message own_break_glass`},
	{"effects", "v.ticket", "NULL", `ticket took_effect finding finding_reason found_by found_at`},
	{"records", "v.ticket", "NULL", `ticket caller upstream method path query rule justification requesters approvers took_effect report created_at approved_at
		sent_at finished_at reversed_at finding finding_reason found_by found_at state send_state reason own_break_glass
		slack_channel slack_message approver_slack_ids stored_requesters stored_approvers stored_found_by`},
	{"more_records", "v.ticket", "NULL", `ticket approved_through metadata tightened_by`},
	{"outcomes", "v.ticket", "NULL", `ticket state send_state finished_at ended_by_kind ended_by reason`},
	{"decisions", "v.ticket", "NULL", `ticket person verdict comment at after stage stage_name in_place_of groups via caller upstream method path rule state digest
		shown slack_team slack_user slack_channel slack_message`},
	{"approvals", "v.ticket", "NULL", `ticket sent_at state caller upstream method path rule basis approved_on person in_place_of stage at lapsed_at
		waited tier via slack_user slack_channel slack_message slack_link`},
	{"executions", "v.ticket", "NULL", `ticket attempt sent_at outcome ended_at took status size result_digest problem problem_detail resolved_as resolved_by
		resolved_at caller upstream method path rule digest`},
	{"deliveries", "v.ticket", "NULL", `message ticket caller event receiver state attempts created_at next_attempt_at last_attempt_at last_status last_error
		delivered_after`},
	{"timeline", "v.stream", "v.sequence", `at ticket stream sequence event who_kind who via state stage refusal said caller upstream hash asked`},
	{"approver_load", "v.person", "NULL", `person open decisions approvals denials glass_broken median fastest last_at`},
	{"access", "v.stream", "v.sequence", `record at caller credential on_behalf_of upstream method path rule justification metadata status error duration policy_digest
		stream sequence`},
	{"people", "v.person", "NULL", `person name listed_as since`},
	{"config_history", "'config'", "v.sequence", `sequence since version cause host policy_digest`},
	{"config_versions", "v.version", "NULL", `version revision settings`},
	{"group_history", "'group/' || v.group_name", "v.sequence", `group_name sequence since slack_usergroup accounts people`},
}

// wholeLogViews cannot be checked against a selection, so only a full export has their rows.
var wholeLogViews = []string{"approver_load", "people", "config_history", "config_versions", "group_history"}

// releasedRows are the rows of four views as bundles hold them. The format of bundles has the send intent of a call that
// never left in the first two, and the state of a callback's last attempt in the first and the third. For the fourth,
// see doubtedLate. The verifier would report tampering otherwise. Every other row is what the view shows.
var releasedRows = map[string]string{
	"tickets":   `(SELECT v.*, coalesce(v.sent_at, ` + unsentAttempt + `) AS sent_at, ` + storedCallback + ` AS callback FROM audit.tickets v)`, // the later column wins
	"approvals": `(SELECT * FROM audit.approvals UNION ALL SELECT * FROM audit.attempted_approvals v WHERE ` + notInApprovals + `)`,
	"deliveries": `(SELECT d.*, CASE WHEN ` + failedRepeat + ` THEN 'exhausted' ELSE d.state END AS state,
		CASE WHEN ` + failedRepeat + ` THEN NULL ELSE d.delivered_after END AS delivered_after FROM audit.deliveries d)`,
	"calls": `(SELECT v.*, CASE WHEN ` + doubtedLate + ` THEN ` + firstFinding + ` ELSE v.finding END AS finding FROM audit.calls v)`,
	// This part has the columns that older bundles lack.
	"more_records": `(SELECT ticket, approved_through, metadata, tightened_by FROM audit.records)`,
}

// doubtedLate holds if a late response has ended the unknown outcome of v.ticket, but left its effect in doubt. audit.calls
// then has the state as its finding, where verifiers expect firstFinding.
const doubtedLate = `v.may_have_been_made AND v.send_state = 'sent' AND v.finding = 'failed'
	AND EXISTS (SELECT FROM ticket_events e WHERE e.ticket_id = v.ticket AND e.type = 'ticket.resolved' OFFSET 0)`

const firstFinding = `(SELECT e.data->>'outcome' FROM service_events e
	WHERE e.stream = ('ticket/' || v.ticket) COLLATE "default" AND e.type = 'call.checked' AND e.seq IS NOT NULL ORDER BY e.seq LIMIT 1)`

// failedRepeat holds for a callback d whose last attempt failed, although a signed event shows an earlier delivery.
const failedRepeat = `d.delivered_after < d.last_attempt_at - d.created_at`

// storedCallback is the callback of v.ticket as the verifier replays it. It describes the callback of the last
// final event.
const storedCallback = `CASE WHEN v.callback = 'delivered' AND (SELECT ` + failedRepeat + ` FROM audit.deliveries d WHERE d.ticket = v.ticket
	AND d.event IN ('ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown', 'ticket.resolved', 'ticket.checked',
		'ticket.denied', 'ticket.expired', 'ticket.cancelled')
	ORDER BY d.created_at DESC LIMIT 1) THEN 'exhausted' ELSE v.callback END`

// notInApprovals holds if audit.approvals leaves v.ticket out, for any reason. Every row of audit.attempted_approvals is
// thus exported and verified.
const notInApprovals = `NOT EXISTS (SELECT FROM audit.outcomes o WHERE o.ticket = v.ticket AND o.send_state <> 'not_sent')`

// unsentAttempt is the time of the attempt of v.ticket that never left, or null.
const unsentAttempt = `CASE v.state WHEN 'failed' THEN (SELECT max(x.sent_at) FROM audit.executions x, audit.outcomes o
	WHERE x.ticket = v.ticket AND o.ticket = v.ticket AND o.send_state = 'not_sent') END`

// statement is SQL with its arguments.
type statement struct {
	sql  string
	args []any
}

// views writes the rows of every audit.* view, so that verification can compare what an auditor
// reads with the signed events.
func (x *export) views(ctx context.Context, s Selection) error {
	x.to.BeginViews()
	for _, view := range exportedViews {
		for _, q := range x.viewQueries(view, s) {
			if err := x.view(ctx, view, q); err != nil {
				return err
			}
		}
	}
	return nil
}

// viewQueries returns the queries for the selected rows of a view, in bundle order.
func (x *export) viewQueries(view exportedView, s Selection) []statement {
	columns := fmt.Sprintf(`SELECT coalesce(%s, ''), coalesce(%s, 0)::bigint, v.* FROM `, view.key, view.seq)
	sorted := fmt.Sprintf(` ORDER BY starts_with(%[1]s, 'tkt_') IS NOT TRUE, coalesce(%[1]s, '') COLLATE "C", 2`, view.key)
	if view.name == "access" { // the calls of an event in their order, which is the one that verification expects
		sorted += `, length(v.record), v.record COLLATE "C"`
	}
	source := cmp.Or(releasedRows[view.name], `audit.`+view.name)
	if s == (Selection{}) {
		return []statement{{sql: columns + source + ` v` + sorted}}
	}
	// OFFSET 0 keeps the lookup by ticket. Postgres would evaluate the whole view for a join.
	tickets, args := x.ticketCondition(s)
	byTicket := func(condition string) statement {
		return statement{columns + `tickets t, LATERAL (SELECT * FROM ` + source + ` v WHERE ` + condition + ` OFFSET 0) v
			WHERE t.id ` + tickets + ` ORDER BY t.id, 2`, args}
	}
	ticketEvents := byTicket(`v.stream = t.id AND v.state IS NOT NULL`)
	switch {
	case slices.Contains(wholeLogViews, view.name), view.name == "access" && s.Pruned:
		return nil
	case view.name == "timeline" && s.Pruned:
		return []statement{ticketEvents}
	case view.name == "access":
		return []statement{{columns + `(SELECT DISTINCT e.stream FROM access_events e WHERE ` + selectedStream + `) s,
			LATERAL (SELECT * FROM audit.access v WHERE v.stream = s.stream OFFSET 0) v` + sorted, x.streamArgs(s)}}
	case view.name == "timeline":
		// Only the events of tickets have a state, so each query reads one half of the view.
		service := columns + `audit.timeline v WHERE v.state IS NULL
			AND v.stream IN (SELECT e.stream COLLATE "C" FROM service_events e WHERE ` + selectedStream + `)` + sorted
		return []statement{ticketEvents, {service, x.streamArgs(s)}}
	}
	return []statement{byTicket(view.key + ` = t.id`)}
}

// view writes the rows of one query. An edited value can make a view fail, for example in a cast.
// The bundle records that failure for verification to report, and the export goes on.
func (x *export) view(ctx context.Context, view exportedView, q statement) error {
	name, columns := view.name, strings.Fields(view.columns)
	err := pgx.BeginFunc(ctx, x.tx, func(pgx.Tx) error { // a savepoint
		return x.eachRow(ctx, q.sql, q.args, func(rows pgx.Rows) error {
			row, err := scanViewRow(rows, columns)
			if err != nil {
				return fmt.Errorf("read audit.%s: %w", name, err)
			}
			return x.to.ViewRow(name, row)
		})
	})
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code[:2] == "22" { // data exception
		return x.to.ViewRow(name, audit.BundleViewRow{Error: pg.Message})
	}
	return err
}

func scanViewRow(rows pgx.Rows, columns []string) (row audit.BundleViewRow, err error) {
	values, err := rows.Values()
	if err != nil {
		return row, err
	}
	row.Key, _ = values[0].(string)
	row.Seq, _ = values[1].(int64)
	row.Columns = make(map[string]json.RawMessage, len(values))
	for i, field := range rows.FieldDescriptions()[2:] {
		if !slices.Contains(columns, field.Name) {
			continue
		}
		if row.Columns[field.Name], err = json.Marshal(bundleValue(values[i+2])); err != nil {
			return row, fmt.Errorf("column %s: %w", field.Name, err)
		}
	}
	return row, nil
}

// bundleValue converts times and intervals to their form in a bundle.
func bundleValue(value any) any {
	switch v := value.(type) {
	case time.Time:
		return audit.BundleTime(v)
	case pgtype.InfinityModifier:
		return v.String()
	case pgtype.Interval:
		return (int64(v.Months)*30+int64(v.Days))*(24*time.Hour).Microseconds() + v.Microseconds
	}
	return value
}
