package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"countersign/approvals"
)

// chunkBytes is the minimum size of the lines that one worker parses at a time.
const chunkBytes = 128 << 10

// chunk is a run of event lines and their parsed forms.
type chunk struct {
	lines  [][]byte
	parsed []parsedEvent
	done   chan struct{}
}

// parsedEvent is an event after the checks that need no other event.
type parsedEvent struct {
	row    BundleEvent
	record Record
	event  approvals.Event // of a ticket, unless Quick
	hash   Hash
	class  Class // "" when nothing is wrong
	detail string
}

// checkEvents parses and checks the events in parallel, and then follows each stream in order. It holds only a few
// chunks in memory.
func (v *verification) checkEvents(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	work, inOrder := make(chan *chunk, v.c.Workers), make(chan *chunk, 2*v.c.Workers)
	var failed error
	var workers sync.WaitGroup
	defer workers.Wait()
	for range v.c.Workers {
		workers.Go(func() {
			for b := range work {
				b.parsed = make([]parsedEvent, len(b.lines))
				for i, line := range b.lines {
					b.parsed[i] = v.parseEvent(line)
				}
				close(b.done)
			}
		})
	}
	workers.Go(func() {
		defer close(inOrder)
		defer close(work)
		failed = v.readChunks(ctx, work, inOrder)
	})
	v.rows = v.b.lines(ticketsPart)
	for b := range inOrder {
		<-b.done
		for i := range b.parsed {
			v.checkEvent(&b.parsed[i])
		}
		if v.c.Progress != nil {
			v.c.Progress(v.report.Events)
		}
	}
	v.endTrail()
	v.skipRowsBefore("\xff") // sorts after every id
	return failed
}

// readChunks sends each chunk of lines to a free worker, and to inOrder.
func (v *verification) readChunks(ctx context.Context, work, inOrder chan<- *chunk) error {
	for l, end := v.b.lines(eventsPart), false; !end; {
		b, size := &chunk{done: make(chan struct{})}, 0
		for size < chunkBytes {
			line, err := l.next()
			if errors.Is(err, io.EOF) {
				end = true
				break
			}
			if err != nil {
				return err
			}
			b.lines, size = append(b.lines, line), size+len(line)
		}
		select {
		case inOrder <- b:
			work <- b
		case <-ctx.Done():
			return ctx.Err()
		}
	}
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
	if x.record, err = ParseRecord(row.Canon); err != nil {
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
	word, bit := &v.matched[index/64], uint64(1)<<(index%64)
	had := *word&bit != 0
	*word |= bit
	return !had
}
