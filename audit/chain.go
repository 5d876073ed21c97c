package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"countersign/approvals"
)

// Entry is one row of the view ticket_events: an event and the bytes that prove it.
type Entry struct {
	Event approvals.Event
	// Data is the data column as sealed or read, or nil if the entry has another source. Event.Data cannot replace it,
	// because decoding drops unknown fields.
	Data  json.RawMessage
	Canon []byte
	Prev  Hash
	Hash  Hash
	// KeyID and Signature identify the writer. Both are empty in events that predate signatures.
	KeyID     string
	Signature []byte
}

// Genesis returns the hash that a ticket's first event links to.
func Genesis(ticketID string) Hash {
	return sha256.Sum256([]byte("countersign-audit-chain/v1" + ticketID))
}

// Leaf is the hash of a canonical form (the leaf hash of RFC 6962, so that the chain
// and a later Merkle tree share one family of hashes).
func Leaf(canon []byte) Hash {
	h := sha256.New()
	_, _ = h.Write([]byte{0x00}) // a hash never fails
	_, _ = h.Write(canon)
	var sum Hash
	h.Sum(sum[:0])
	return sum
}

// Seal encodes an event, chains it to prev and signs it. Without a signer it writes the old unsigned format.
func Seal(e approvals.Event, prev Hash, s *Signer) (Entry, error) {
	keyID := ""
	if s != nil {
		keyID = s.ID()
	}
	canon, data, err := encode(e, prev, keyID)
	if err != nil {
		return Entry{}, err
	}
	entry := Entry{Event: e, Data: data, Canon: canon, Prev: prev, Hash: Leaf(canon), KeyID: keyID}
	if s != nil {
		entry.Signature = s.Sign(canon)
	}
	return entry, nil
}

// Class is a kind of verification failure.
type Class string

// The classes that VerifyChain reports.
const (
	ClassCanon     Class = "canon_unreadable"
	ClassHash      Class = "hash_mismatch"
	ClassLink      Class = "chain_broken"
	ClassSequence  Class = "sequence_gap"
	ClassColumns   Class = "columns_edited"
	ClassSignature Class = "signature_invalid"
	ClassReplay    Class = "illegal_transition"
)

// Fault is the first problem found in a ticket's trail.
type Fault struct {
	TicketID string
	Seq      int64
	Class    Class
	Detail   string
}

func (f *Fault) Error() string {
	return fmt.Sprintf("audit of %s, event %d: %s: %s", f.TicketID, f.Seq, f.Class, f.Detail)
}

// Keyring holds the keys that may sign events, by their ids.
type Keyring map[string]PublicKey

// NewKeyring returns a Keyring with the given keys.
func NewKeyring(keys ...PublicKey) Keyring {
	ring := make(Keyring, len(keys))
	for _, k := range keys {
		ring[k.ID] = k
	}
	return ring
}

// Verify checks an event's signature with the key that its bytes name.
func (r Keyring) Verify(keyID string, canon, signature []byte) error {
	key, known := r[keyID]
	switch {
	case !known:
		return fmt.Errorf("the key %q is not allowed to sign events", keyID)
	case !key.Verify(canon, signature):
		return fmt.Errorf("the signature does not match key %q", keyID)
	}
	return nil
}

func (r Keyring) signed(e Entry) bool { return r.Verify(e.KeyID, e.Canon, e.Signature) == nil }

// VerifyChain checks a ticket's whole trail, in order of seq. It checks every hash, link, number and signature, that
// the columns match the bytes, and that each event is a legal step. It returns a *Fault for the first problem, or nil.
// An empty trail is a fault. Unsigned events may start a trail, but may not follow a signed one.
func VerifyChain(ticketID string, entries []Entry, keys Keyring) error {
	_, err := VerifyAnswered(ticketID, entries, keys, nil)
	return err
}

// VerifyAnswered is like VerifyChain, but skips the events that an operator has acknowledged. Use it only for
// reporting, never to authorize an action: a call sent after such an event is a fault. genuine is the number of events
// before the first acknowledged one.
func VerifyAnswered(ticketID string, entries []Entry, keys Keyring, known Acknowledgements) (genuine int, err error) {
	genuine = len(entries)
	for i, e := range entries {
		if _, ok := known.Of(ticketID, int64(i+1), e.Hash[:], e.Canon); ok {
			genuine = i
			break
		}
	}
	return genuine, chainCheck{keys: keys, known: known}.verify(ticketID, entries)
}

// Prove is VerifyChain for a process that is about to act on the trail. ours identifies entries whose bytes and
// signature this process produced, so that those signatures are not verified again.
func Prove(ticketID string, entries []Entry, keys Keyring, ours func(Entry) bool) error {
	return chainCheck{keys: keys, ours: ours}.verify(ticketID, entries)
}

// ProveAfter is Prove for the entries that follow last, the final entry of a trail that the caller has proven before.
func ProveAfter(last Entry, entries []Entry, keys Keyring, ours func(Entry) bool) error {
	return chainCheck{keys: keys, ours: ours, after: &last}.verify(last.Event.TicketID, entries)
}

// chainCheck holds what is needed to verify a ticket's trail.
type chainCheck struct {
	keys  Keyring
	known Acknowledgements
	ours  func(Entry) bool
	// after is the proven entry that the entries follow. It is nil if they are the whole trail.
	after *Entry
}

func (c chainCheck) verify(ticketID string, entries []Entry) error {
	fault := func(seq int64, class Class, format string, args ...any) error {
		return &Fault{TicketID: ticketID, Seq: seq, Class: class, Detail: fmt.Sprintf(format, args...)}
	}
	first, prev, state, signed := int64(1), Genesis(ticketID), approvals.State(""), false
	if a := c.after; a != nil {
		first, prev, state, signed = a.Event.Seq+1, a.Hash, a.Event.State, a.KeyID != ""
	} else if len(entries) == 0 {
		return fault(1, ClassSequence, "no events")
	}
	acknowledged, stateUnknown := false, false
	for i, entry := range entries {
		want := first + int64(i)
		if _, ok := c.known.Of(ticketID, want, entry.Hash[:], entry.Canon); ok {
			prev, acknowledged, stateUnknown = entry.Hash, true, true
			continue
		}
		leaf := Leaf(entry.Canon)
		ours := c.ours != nil && leaf == entry.Hash && c.ours(entry)
		e, r, err := parse(entry.Canon, ours)
		switch {
		case err != nil:
			return fault(want, ClassCanon, "%v", err)
		case leaf != entry.Hash:
			return fault(want, ClassHash, "the stored hash does not match the bytes")
		case e.Seq != want || e.TicketID != ticketID:
			return fault(want, ClassSequence, "the bytes belong to event %d of %s", e.Seq, e.TicketID)
		case r.Prev != prev || entry.Prev != prev:
			return fault(want, ClassLink, "the event does not follow the one before it")
		case r.KeyID != entry.KeyID:
			return fault(want, ClassColumns, "the column key_id does not match the bytes")
		case entry.KeyID == "" && (signed || entry.Signature != nil):
			return fault(want, ClassSignature, "the bytes name no key")
		case entry.KeyID != "" && !ours && !c.keys.signed(entry):
			return fault(want, ClassSignature, "%v", c.keys.Verify(entry.KeyID, entry.Canon, entry.Signature))
		case !r.matchesColumns(entry) || !sameData(e.Data, entry.Data):
			return fault(want, ClassColumns, "the columns do not match the bytes")
		case acknowledged && e.Type == approvals.EventExecuting:
			return fault(want, ClassInvariant, "%s", sentAfterInvalid)
		case !stateUnknown && !legal(state, e):
			return fault(want, ClassReplay, "%s cannot take a ticket from %q to %q", e.Type, state, e.State)
		}
		prev, state, signed, stateUnknown = entry.Hash, e.State, entry.KeyID != "", false
	}
	return nil
}

// sentAfterInvalid is the finding for a call that was sent after an acknowledged event.
const sentAfterInvalid = "the call was sent after an event that failed verification"

// move lists the states that an event type may leave and enter.
type move struct{ from, to []approvals.State }

// open lists the states in which approvers decide.
var open = []approvals.State{approvals.Pending, approvals.NeedsInfo}

// moves has the event types that change a ticket's state. All other types keep it.
var moves = map[approvals.EventType]move{
	approvals.EventCreated:        {[]approvals.State{""}, []approvals.State{approvals.Pending}},
	approvals.EventStageCompleted: {open, []approvals.State{approvals.Pending}},
	approvals.EventApproved:       {open, []approvals.State{approvals.Approved}},
	approvals.EventDenied:         {open, []approvals.State{approvals.Denied}},
	approvals.EventQuestionAsked:  {[]approvals.State{approvals.Pending}, []approvals.State{approvals.NeedsInfo}},
	approvals.EventAnswered:       {[]approvals.State{approvals.NeedsInfo}, []approvals.State{approvals.Pending}},
	approvals.EventExpired:        {append(slices.Clone(open), approvals.Approved), []approvals.State{approvals.Expired}},
	approvals.EventCancelled:      {append(slices.Clone(open), approvals.Approved), []approvals.State{approvals.Cancelled}},
	approvals.EventReopened:       {[]approvals.State{approvals.Approved}, []approvals.State{approvals.Pending}},
	approvals.EventTightened:      {[]approvals.State{approvals.Approved}, []approvals.State{approvals.Pending}},
	approvals.EventExecuting:      {[]approvals.State{approvals.Approved, approvals.Executing}, []approvals.State{approvals.Executing}},
	approvals.EventSucceeded:      {[]approvals.State{approvals.Executing}, []approvals.State{approvals.Succeeded}},
	approvals.EventFailed:         {[]approvals.State{approvals.Approved, approvals.Executing}, []approvals.State{approvals.Failed}},
	approvals.EventOutcomeUnknown: {[]approvals.State{approvals.Executing}, []approvals.State{approvals.OutcomeUnknown}},
	approvals.EventResolved:       {[]approvals.State{approvals.OutcomeUnknown}, []approvals.State{approvals.Succeeded, approvals.Failed}},
}

// legal reports whether an event is valid in a state. The state is "" before the first event.
func legal(before approvals.State, e approvals.Event) bool {
	if !slices.Contains(approvals.EventTypes(), e.Type) {
		return false
	}
	m, moving := moves[e.Type]
	if !moving {
		return before != "" && e.State == before
	}
	return slices.Contains(m.from, before) && slices.Contains(m.to, e.State)
}

// matchesColumns reports whether an entry's columns encode to its canonical bytes. r is the parsed form of those bytes.
func (r Record) matchesColumns(e Entry) bool {
	again, _, err := encode(e.Event, r.Prev, r.KeyID)
	return err == nil && bytes.Equal(again, e.Canon)
}

// sameData compares an event's data with the JSON in its column, key by key.
func sameData(d approvals.Data, column json.RawMessage) bool {
	if column == nil {
		return true
	}
	ours, err := json.Marshal(d)
	return err == nil && sameJSON(ours, column)
}
