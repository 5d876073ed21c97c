package audit

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"countersign/approvals"
)

// trail is the state of the stream that is being verified.
type trail struct {
	stream string
	seq    int64
	index  int64 // of the last event in the log; -1 before there is one
	head   Hash
	signed bool
	// badHead means that the last event was invalid, so the next one's link cannot be checked. unreplayable means that
	// the ticket's state is unknown from here on.
	badHead, unreplayable bool
	// acknowledged means that an operator acknowledged one of its events, so the ticket's row need not match the
	// replay. genuine is the number of the last event that needed no acknowledgement.
	acknowledged bool
	genuine      int64
	ticket       approvals.Ticket
	created      *parsedEvent
	sends        int
	keyed        bool // the ticket was submitted with its own key
}

// checkEvent checks an event against the earlier events of its stream.
func (v *verification) checkEvent(x *parsedEvent) {
	v.report.Events++
	if x.class == ClassBundle {
		v.unreadable(errors.New("events: " + x.detail))
		return
	}
	v.enterStream(x.row.Stream)
	t := &v.trail
	f := Finding{Stream: x.row.Stream, Seq: x.row.Seq, Entry: x.row.Index, Class: x.class, Detail: x.detail}
	ack, known := v.known.Of(x.row.Stream, x.row.Seq, x.row.Hash, x.row.Canon)
	if known {
		v.report.Acknowledged = append(v.report.Acknowledged, ack)
		f.Class, f.Detail = v.acceptAcknowledged(x)
	}
	first := v.recordPosition(x, known)
	if f.Class == ClassColumns { // the bytes are genuine, so they are still checked and replayed
		v.found(f)
		f.Class = ""
	}
	if f.Class == "" {
		f.Class, f.Detail = v.checkSequence(x, first, known)
	}
	v.compareKeptEvents(x)
	// If only the columns are wrong, the next event's link can still be checked.
	t.badHead = (x.class != "" && x.class != ClassColumns) || x.row.Seq <= t.seq
	switch {
	case f.Class != "":
		v.found(f)
		t.unreplayable = t.unreplayable || f.Class != ClassInvariant
	case !known:
		v.applyRetention(x)
	}
	if known {
		t.unreplayable, t.acknowledged = true, true
	} else {
		t.genuine = x.row.Seq
	}
	v.views.event(x, t, known || x.class != "")
	t.seq, t.head, t.signed = max(t.seq, x.row.Seq), x.hash, t.signed || x.record.KeyID != ""
	if x.row.Index != nil {
		t.index = *x.row.Index
	}
}

// acceptAcknowledged accepts an acknowledged event with the hash in its row, which later events link to. Its log entry
// must still match.
func (v *verification) acceptAcknowledged(x *parsedEvent) (Class, string) {
	x.class, x.detail, x.hash = "", "", Hash(x.row.Hash)
	if i := x.row.Index; i != nil {
		if leaf, ok := v.b.leaf(*i); !ok || leaf != x.hash {
			return ClassLeaf, fmt.Sprintf("entry %d of the log is a different event", *i)
		}
	}
	return "", ""
}

// checkSequence checks an event's number, link and log index, and replays it if it belongs to a ticket. first means
// that no other event has claimed its log entry, and known that it is acknowledged.
func (v *verification) checkSequence(x *parsedEvent, first, known bool) (Class, string) {
	t := &v.trail
	switch want := t.seq + 1; {
	case x.row.Seq > want:
		return ClassSequence, fmt.Sprintf("%d events before it are missing, starting at %d", x.row.Seq-want, want)
	case x.row.Seq < want:
		return ClassSequence, fmt.Sprintf("it comes after event %d", t.seq)
	case !known && !t.badHead && x.record.Prev != t.head:
		return ClassLink, "the event does not follow the one before it"
	case !first:
		return ClassLeaf, "two events claim to be this entry of the log"
	case x.row.Index != nil && *x.row.Index <= t.index:
		return ClassLeaf, fmt.Sprintf("it is logged before its predecessor, which is entry %d", t.index)
	case known:
		return "", ""
	case x.record.KeyID == "" && t.signed:
		return ClassSignature, "the event is unsigned, but an earlier event is signed"
	case t.acknowledged && x.record.Type == string(approvals.EventExecuting):
		return ClassInvariant, sentAfterInvalid
	case v.c.Quick || t.unreplayable || !x.record.OfTicket():
		return "", ""
	}
	if x.plan != nil {
		t.created = x
	}
	class, broken := t.replay(x.event)
	if class != ClassReplay {
		v.grants.note(t.ticket, x.event)
	}
	return class, broken.Detail
}

// replay applies an event to the ticket if the transition is legal.
func (t *trail) replay(e approvals.Event) (class Class, broken Breach) {
	// Ticket.After panics on an event that lacks the data of its type. Such an event is illegal even if it is signed.
	defer func() {
		if recover() != nil {
			class, broken = ClassReplay, Breach{Detail: fmt.Sprintf("%s lacks its required data", e.Type)}
		}
	}()
	if !legal(t.ticket.State, e) {
		return ClassReplay, Breach{Detail: fmt.Sprintf("%s cannot take a ticket from %q to %q", e.Type, t.ticket.State, e.State)}
	}
	switch e.Type { //nolint:exhaustive // the others need no counting
	case approvals.EventExecuting:
		t.sends++
	case approvals.EventCreated:
		t.keyed = e.Data.Created.BodyCommitment != ""
	}
	if broken = breach(t.ticket, e, t.sends); broken.Detail != "" {
		class = ClassInvariant
	}
	t.ticket = t.ticket.After(e)
	return class, broken
}

// recordPosition records an event's log entry, and counts it as open or unsigned. It returns false if another event has
// claimed that entry. known means that the event is acknowledged.
func (v *verification) recordPosition(x *parsedEvent, known bool) (first bool) {
	first = true
	f := Finding{Class: ClassSignature, Stream: x.row.Stream, Seq: x.row.Seq, Entry: x.row.Index}
	if i := x.row.Index; i != nil && *i >= 0 && *i < v.b.Manifest.Leaves {
		first = v.markMatched(*i)
	}
	if known {
		return first
	}
	open := x.row.Index == nil || *x.row.Index >= v.report.Signed
	if open {
		v.report.Open++
	}
	switch {
	case x.record.KeyID == "":
		v.report.Unsigned++
		if open { // anyone could have written it
			f.Detail = "it has no signature, and no checkpoint covers it"
			v.found(f)
		}
		f.Detail = "it has no signature, but is logged after signed events"
		if v.lastUnsigned.Detail == "" || f.position() > v.lastUnsigned.position() {
			v.lastUnsigned = f
		}
	case f.Entry != nil && (v.firstSigned.Entry == nil || *f.Entry < *v.firstSigned.Entry):
		v.firstSigned = f
	}
	return first
}

// compareKeptEvents compares an event with the external evidence of it, such as a receipt.
func (v *verification) compareKeptEvents(x *parsedEvent) {
	left := v.kept[x.row.Stream][:0]
	for _, k := range v.kept[x.row.Stream] {
		switch {
		case k.Seq != x.row.Seq:
			left = append(left, k)
		case k.Hash != x.hash:
			v.found(Finding{Class: ClassFork, Stream: k.Stream, Seq: k.Seq, Entry: x.row.Index, Detail: "a receipt was issued for a different event at this position"})
		case v.contradicted(k, x):
			v.found(Finding{Class: ClassReceipt, Stream: k.Stream, Seq: k.Seq, Entry: x.row.Index, Detail: "the receipt of this event and the log disagree about the call"})
		default:
			v.report.Kept++
		}
	}
	if len(left) == 0 {
		delete(v.kept, x.row.Stream)
		return
	}
	v.kept[x.row.Stream] = left
}

// contradicted reports whether a receipt disagrees with the events up to its own. A matching event hash is not enough:
// an event key alone signs a receipt, so its holder could put any statement next to the hash.
func (v *verification) contradicted(k Kept, x *parsedEvent) bool {
	t := v.trail.ticket
	return k.Receipt != nil && t.Version == x.row.Seq && !k.Receipt.agrees(NewReceipt(t, x.event, x.hash))
}

// enterStream finishes the current stream and starts the next, unless they are the same.
func (v *verification) enterStream(stream string) {
	if stream == v.trail.stream {
		return
	}
	v.endTrail()
	v.trail = trail{stream: stream, index: -1, head: Genesis(stream)}
	if !v.order.next(stream) {
		v.found(Finding{Class: ClassSequence, Stream: stream, Detail: "its events are not contiguous in the bundle"})
	}
	if len(v.kept[stream]) > 0 {
		v.begun[stream] = true
	}
	if !isTicket(stream) {
		v.report.Streams++
		return
	}
	if named, one := v.b.Manifest.ticket(); one && named != stream {
		v.found(Finding{Class: ClassBundle, Stream: stream, Detail: fmt.Sprintf("the manifest says that the bundle is of %.100q", named)})
	}
	v.report.Tickets++
	v.skipRowsBefore(stream)
}

func isTicket(stream string) bool { return Record{Stream: stream}.OfTicket() }

// streamOrder checks that no stream comes twice. A bundle has its tickets first, and then the other streams by name.
// Releases up to 0.10.0 exported the access streams before all of those, so each kind is checked by itself.
type streamOrder struct {
	// ticket, access and service are the last stream of each kind.
	ticket, access, service string
}

// next records a stream, and reports whether it may follow the earlier ones.
func (o *streamOrder) next(stream string) bool {
	last, tooLate := &o.service, false
	switch {
	case isTicket(stream):
		last = &o.ticket
		tooLate = o.access != "" || o.service != ""
	case isAccess(stream):
		last = &o.access
	}
	inOrder := *last < stream
	*last = stream
	return inOrder && !tooLate
}

// endTrail compares the current stream with its rows.
func (v *verification) endTrail() {
	if isAccess(v.trail.stream) {
		v.views.accessStream(&v.trail)
	}
	if !isTicket(v.trail.stream) {
		return
	}
	v.noteTrail()
	if v.trail.sends > 1 {
		v.report.Retried++
	}
	defer v.allowances.ticket(&v.trail)
	defer v.views.ticket(&v.trail) // these findings come after those about the ticket's row
	row := v.rows.peek()
	if row == nil || row.ID != v.trail.stream {
		v.found(Finding{Class: ClassTicket, Stream: v.trail.stream, Detail: "the ticket is missing, but its events exist"})
		return
	}
	v.compareTicketRow(row)
	v.rows.drop()
}

// skipRowsBefore reports the ticket rows before an id, which have no events.
func (v *verification) skipRowsBefore(id string) {
	for row := v.rows.peek(); row != nil && row.ID < id; row = v.rows.peek() {
		v.found(Finding{Class: ClassMissing, Stream: row.ID, Seq: 1, Detail: "the ticket exists, but its events are missing"})
		v.rows.drop()
	}
}

// planHash returns the PlanHash of the replayed ticket. A worker has already computed it, unless the plan was amended.
func (t *trail) planHash() ([]byte, error) {
	if t.created != nil && reflect.DeepEqual(t.created.event.Data.Created.Plan, t.ticket.Plan) {
		return t.created.plan, nil
	}
	return PlanHash(t.ticket.Plan)
}

// compareTicketRow compares the replayed ticket with its row.
func (v *verification) compareTicketRow(row *BundleTicket) {
	t := &v.trail
	f := Finding{Class: ClassTicket, Stream: row.ID, Seq: t.seq}
	switch {
	case row.Version > t.seq:
		f.Class, f.Detail = ClassSequence, fmt.Sprintf("the ticket has had %d events, but the last one present is number %d", row.Version, t.seq)
	case row.Version < t.genuine:
		f.Detail = fmt.Sprintf("the ticket says that it has had %d events, and there are %d", row.Version, t.seq)
	case t.acknowledged && t.genuine == t.seq && !t.badHead && !bytes.Equal(row.Head, t.head[:]):
		f.Detail = "the ticket names a different last event"
	case t.acknowledged && t.ticket.Digest != "" && row.Digest != t.ticket.Digest:
		f.Detail = "the ticket's request digest is not the one that was decided on"
	case t.acknowledged && row.Contents == ContentsReplaced:
		f.Class, f.Detail = ClassContents, "the stored call is not the one that the approvers decided on"
	case t.unreplayable || t.badHead || v.c.Quick:
		return // the events' problems are already reported
	case !bytes.Equal(row.Head, t.head[:]):
		f.Detail = "the ticket names a different last event"
	case row.State != string(t.ticket.State):
		f.Detail = fmt.Sprintf("the ticket is %.40q, but its events say %q", row.State, t.ticket.State)
	case row.Digest != t.ticket.Digest:
		f.Detail = "the ticket's request digest is not the one that was decided on"
	case t.keyed && !row.Key && t.ticket.ShreddedAt.IsZero():
		f.Class, f.Detail = ClassKey, "its key and data were destroyed, but no event records that"
	case row.Key && !t.ticket.ShreddedAt.IsZero():
		f.Class, f.Detail = ClassKey, "its events say that its key was destroyed, but the key exists"
	case row.Contents == ContentsReplaced:
		f.Class, f.Detail = ClassContents, "the stored call is not the one that the approvers decided on"
	default:
		if row.Contents == ContentsKept {
			v.report.Contents++
		}
		if plan, err := t.planHash(); err == nil && bytes.Equal(plan, row.Plan) {
			return
		}
		f.Detail = "the ticket's plan differs from the one frozen at submit: its approvers were changed"
	}
	v.found(f)
}
