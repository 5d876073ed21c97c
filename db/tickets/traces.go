package tickets

import (
	"time"

	"countersign/approvals"
	"countersign/db/pg"
)

// TraceRetention is how long trace contexts are kept. It exceeds the automatic retries of any callback.
const TraceRetention = 90 * 24 * time.Hour

var insertTraces = pg.NewBulk(`INSERT INTO traces ($names) SELECT * FROM $rows`, `ticket_id text, traceparent text`)

// queueTrace stores the trace context of a submit for its callbacks. Most submits have none.
func queueTrace(tx *Tx, t approvals.Ticket, traceparent string) {
	if traceparent != "" && t.Callback != nil {
		tx.AddRow(insertTraces, t.ID, traceparent)
	}
}
