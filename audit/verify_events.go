package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"countersign/approvals"
)

// parsedEvent is an event after the checks that need no other event.
type parsedEvent struct {
	row    BundleEvent
	record Record
	event  approvals.Event // of a ticket, unless Quick
	hash   Hash
	plan   []byte // the PlanHash of a ticket.created event
	class  Class  // "" when nothing is wrong
	detail string
}

// checkEvents parses and checks the events in parallel, and then follows each stream in order.
func (v *verification) checkEvents(ctx context.Context) error {
	for chunk, err := range parseAhead(v.b.lines(eventsPart), v.c.Workers, v.parseEvent) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for i := range chunk {
			v.checkEvent(&chunk[i])
		}
		if v.c.Progress != nil {
			v.c.Progress(v.report.Events)
		}
	}
	v.endTrail()
	v.skipRowsBefore("\xff") // sorts after every id
	return nil
}

// parseEvent checks one event by itself: its bytes, hash, signature, log entry and columns.
func (v *verification) parseEvent(line []byte) (x parsedEvent) {
	wrong := func(class Class, format string, args ...any) parsedEvent {
		x.class, x.detail = class, fmt.Sprintf(format, args...)
		return x
	}
	parse := parseLine
	if v.c.Quick { // a quick run does not compare columns
		parse = json.Unmarshal
	}
	if err := parse(line, &x.row); err != nil {
		return wrong(ClassBundle, "%v", err)
	}
	row := &x.row
	var err error
	x.record, err = ParseRecord(row.Canon)
	if err != nil {
		return wrong(ClassCanon, "%v", err)
	}
	r := x.record
	x.hash = Leaf(row.Canon)
	switch {
	case !bytes.Equal(x.hash[:], row.Hash):
		return wrong(ClassHash, "the stored hash does not match the bytes")
	case r.KeyID == "" && len(row.Signature) > 0:
		return wrong(ClassSignature, "the bytes name no key")
	case r.KeyID != "" && !v.c.Quick:
		if err := v.keys.Verify(r.KeyID, row.Canon, row.Signature); err != nil {
			return wrong(ClassSignature, "%v", err)
		}
	}
	switch {
	case r.Stream != row.Stream || r.Seq != row.Seq:
		return wrong(ClassSequence, "the bytes belong to event %d of %.100q", r.Seq, r.Stream)
	case row.Index != nil:
		if leaf, ok := v.b.leaf(*row.Index); !ok || leaf != x.hash {
			return wrong(ClassLeaf, "entry %d of the log is a different event", *row.Index)
		}
	}
	if v.c.Quick {
		return x
	}
	if r.OfTicket() {
		x.event, _, err = Parse(row.Canon)
	} else {
		err = r.CheckData()
	}
	if err != nil {
		return wrong(ClassCanon, "%v", err)
	}
	if created := x.event.Data.Created; created != nil {
		x.plan, _ = PlanHash(created.Plan) // without it, the comparison hashes the plan itself
	}
	if column := r.differingColumn(*row); column != "" {
		return wrong(ClassColumns, "the column %s does not match the bytes", column)
	}
	return x
}

// differingColumn returns the name of a column that does not match the signed bytes, or "".
func (r Record) differingColumn(row BundleEvent) string {
	switch {
	case r.Type != row.Type:
		return "type"
	case BundleTime(r.At) != row.At:
		return "at"
	case r.Actor != row.Actor:
		return "actor"
	case r.State != row.State:
		return "state"
	case r.KeyID != row.KeyID:
		return "key_id"
	case !bytes.Equal(r.Prev[:], row.Prev):
		return "prev_hash"
	case !bytes.Equal(r.Data, row.Data) && !sameJSON(r.Data, row.Data):
		return "data"
	}
	return ""
}

// markMatched records that a log entry has its event. It returns false if the entry already had one.
func (v *verification) markMatched(index int64) bool {
	bit := uint64(1) << (index % 64)
	had := v.matched[index/64]&bit != 0
	v.matched[index/64] |= bit
	return !had
}
