package audit

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"countersign/approvals"
)

// trail is a stream of events as far as it was followed.
type trail struct {
	stream string
	seq    int64
	index  int64 // of the last event in the log; -1 before there is one
	head   Hash
	signed bool
	// adrift says that the last event was not what it should be, so that the next cannot be held
	// against it; lost that the ticket can no longer be replayed.
	adrift, lost bool
	// answered says that a person has answered for one of its events: its ticket is not what they make
	// of it. genuine is the last event for which nobody had to.
	answered bool
	genuine  int64
	ticket   approvals.Ticket
	sends    int
	keyed    bool // it was submitted with a key of its own
}

// follow judges an event by those before it.
func (v *verification) follow(x *examined) {
	v.report.Events++
	if x.class == ClassBundle {
		v.unreadable(errors.New("events: " + x.detail))
		return
	}
	v.enter(x.row.Stream)
	t := &v.trail
	f := Finding{Stream: x.row.Stream, Seq: x.row.Seq, Entry: x.row.Index, Class: x.class, Detail: x.detail}
	said, known := v.known.Of(x.row.Stream, x.row.Seq, x.row.Hash, x.row.Canon)
	if known {
		v.report.Acknowledged = append(v.report.Acknowledged, said)
		f.Class, f.Detail = v.pass(x)
	}
	first := v.place(x, known)
	if f.Class == ClassColumns { // its bytes are genuine: they are judged, and count for what follows
		v.found(f)
		f.Class = ""
	}
	if f.Class == "" {
		f.Class, f.Detail = v.judge(x, first, known)
	}
	v.compare(x)
	// Only the columns of an event may be wrong for the next still to be held against it.
	t.adrift = (x.class != "" && x.class != ClassColumns) || x.row.Seq <= t.seq
	switch {
	case f.Class != "":
		v.found(f)
		t.lost = t.lost || f.Class != ClassInvariant
	case !known:
		v.excuse(x)
	}
	if known {
		t.lost, t.answered = true, true
	} else {
		t.genuine = x.row.Seq
	}
	v.views.event(x, t, known || x.class != "")
	t.seq, t.head, t.signed = max(t.seq, x.row.Seq), x.hash, t.signed || x.record.KeyID != ""
	if x.row.Index != nil {
		t.index = *x.row.Index
	}
}

// pass takes an event that a person has answered for as what its row says that it is: whatever comes
// after is held against that. Its place in the log has to be its own all the same.
func (v *verification) pass(x *examined) (Class, string) {
	x.class, x.detail, x.hash = "", "", Hash(x.row.Hash)
	if i := x.row.Index; i != nil {
		if leaf, ok := v.b.leaf(*i); !ok || leaf != x.hash {
			return ClassLeaf, fmt.Sprintf("entry %d of the log is a different event", *i)
		}
	}
	return "", ""
}

// judge checks the number, the link, the place in the log and, of a ticket, what the event says.
// first is whether no other event claimed its place, known whether a person has answered for what it says.
func (v *verification) judge(x *examined, first, known bool) (Class, string) {
	t := &v.trail
	switch want := t.seq + 1; {
	case x.row.Seq > want:
		return ClassSequence, fmt.Sprintf("%d events before it are missing, starting at %d", x.row.Seq-want, want)
	case x.row.Seq < want:
		return ClassSequence, fmt.Sprintf("it comes after event %d", t.seq)
	case !known && !t.adrift && x.record.Prev != t.head:
		return ClassLink, "the event does not follow the one before it"
	case !first:
		return ClassLeaf, "two events claim to be this entry of the log"
	case x.row.Index != nil && *x.row.Index <= t.index:
		return ClassLeaf, fmt.Sprintf("it is logged before its predecessor, which is entry %d", t.index)
	case known:
		return "", ""
	case x.record.KeyID == "" && t.signed:
		return ClassSignature, "the event is unsigned, but an earlier event is signed"
	case t.answered && x.record.Type == string(approvals.EventExecuting):
		return ClassInvariant, calledAnswered
	case v.c.Quick || t.lost || !x.record.OfTicket():
		return "", ""
	}
	class, broken := t.replay(x.event)
	if class != ClassReplay {
		v.grants.note(t.ticket, x.event)
	}
	return class, broken.Detail
}

// replay folds an event into the ticket, if it may follow.
func (t *trail) replay(e approvals.Event) (class Class, broken Breach) {
	// The reducer takes events for what verbs write. One that was signed and yet lacks what its type
	// demands is no step that there could be.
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

// place notes where in the log an event stands. False when another event claimed to stand there.
// known says that a person has answered for it.
func (v *verification) place(x *examined, known bool) (first bool) {
	first = true
	f := Finding{Class: ClassSignature, Stream: x.row.Stream, Seq: x.row.Seq, Entry: x.row.Index}
	if i := x.row.Index; i != nil && *i >= 0 && *i < v.b.Manifest.Leaves {
		first = v.bind(*i)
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
		if open { // anybody can have written it
			f.Detail = "it has no signature, and no checkpoint covers it"
			v.found(f)
		}
		f.Detail = "it has no signature, but is logged after signed events"
		if v.lastUnsigned.Detail == "" || f.place() > v.lastUnsigned.place() {
			v.lastUnsigned = f
		}
	case f.Entry != nil && (v.firstSigned.Entry == nil || *f.Entry < *v.firstSigned.Entry):
		v.firstSigned = f
	}
	return first
}

// compare holds an event against what somebody outside was told of it.
func (v *verification) compare(x *examined) {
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

// contradicted reports whether a receipt tells another story than the events up to its own. It names the hash
// of its event and is signed by a key for events alone, so that whoever has that key can put anything beside it.
func (v *verification) contradicted(k Kept, x *examined) bool {
	t := v.trail.ticket
	return k.Receipt != nil && t.Version == x.row.Seq && !k.Receipt.agrees(NewReceipt(t, x.event, x.hash))
}

// enter begins with another stream, if it is one.
func (v *verification) enter(stream string) {
	if stream == v.trail.stream {
		return
	}
	before := v.trail.stream
	v.endTrail()
	v.trail = trail{stream: stream, index: -1, head: Genesis(stream)}
	if !follows(before, stream) {
		v.found(Finding{Class: ClassSequence, Stream: stream, Detail: "its events are not contiguous in the bundle"})
	}
	if !isTicket(stream) {
		v.report.Streams++
		return
	}
	v.report.Tickets++
	v.rowsBefore(stream)
}

func isTicket(stream string) bool { return Record{Stream: stream}.OfTicket() }

// follows reports whether a stream comes after another in a bundle: tickets first, by name.
func follows(before, stream string) bool {
	a, b := isTicket(before), isTicket(stream)
	return before == "" || (a == b && before < stream) || (a && !b)
}

// endTrail holds the ticket that was followed against what the tables say of it.
func (v *verification) endTrail() {
	if isAccess(v.trail.stream) {
		v.views.accessStream(&v.trail)
	}
	if !isTicket(v.trail.stream) {
		return
	}
	v.noteTrail()
	defer v.allowances.ticket(&v.trail)
	defer v.views.ticket(&v.trail) // these findings come after those about the ticket's row
	if row := v.peekRow(); row == nil || row.ID != v.trail.stream {
		v.found(Finding{Class: ClassTicket, Stream: v.trail.stream, Detail: "the ticket is missing, but its events exist"})
		return
	}
	v.hold(v.row)
	v.row = nil
}

// rowsBefore passes over the tickets that have no events although they should.
func (v *verification) rowsBefore(id string) {
	for row := v.peekRow(); row != nil && row.ID < id; row = v.peekRow() {
		v.found(Finding{Class: ClassMissing, Stream: row.ID, Seq: 1, Detail: "the ticket exists, but its events are missing"})
		v.row = nil
	}
}

// peekRow reads the next row about a ticket, without taking it; nil after the last.
func (v *verification) peekRow() *BundleTicket {
	for v.row == nil {
		line, err := v.rows.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		row := &BundleTicket{}
		if err == nil {
			err = parseLine(line, row)
		}
		if err != nil {
			v.unreadable(fmt.Errorf("tickets: %w", err))
		}
		if line == nil { // the file cannot be read on
			v.rows = &lines{}
			return nil
		}
		if err == nil {
			v.row = row
		}
	}
	return v.row
}

// hold compares a ticket as its events make it with the row that the service works with.
func (v *verification) hold(row *BundleTicket) {
	t := &v.trail
	f := Finding{Class: ClassTicket, Stream: row.ID, Seq: t.seq}
	switch {
	case row.Version > t.seq:
		f.Class, f.Detail = ClassSequence, fmt.Sprintf("the ticket has had %d events, but the last one present is number %d", row.Version, t.seq)
	case row.Version < t.genuine:
		f.Detail = fmt.Sprintf("the ticket says that it has had %d events, and there are %d", row.Version, t.seq)
	case t.answered && t.genuine == t.seq && !t.adrift && !bytes.Equal(row.Head, t.head[:]):
		f.Detail = "the ticket names a different last event"
	case t.answered && t.ticket.Digest != "" && row.Digest != t.ticket.Digest:
		f.Detail = "the ticket's request digest is not the one that was decided on"
	case t.answered && row.Contents == ContentsReplaced:
		f.Class, f.Detail = ClassContents, "the stored call is not the one that the approvers decided on"
	case t.lost || t.adrift || v.c.Quick:
		return // what is wrong with the events was said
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
		plan, err := PlanHash(t.ticket.Plan)
		if err == nil && bytes.Equal(plan, row.Plan) {
			return
		}
		f.Detail = "the ticket's plan differs from the one frozen at submit: its approvers were changed"
	}
	v.found(f)
}
