package audit_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

const (
	unlinked     = ": the event does not follow the one before it"
	unsignedLate = ": it has no signature, but is logged after signed events"
	badSignature = `: the signature does not match key "KEY"`
)

func TestSingleEventChecks(t *testing.T) {
	t.Parallel()
	elsewhere := func(i int64) func(*evidence) {
		return func(e *evidence) { e.events[0].Index, e.manifest.Selection = &i, "a day" }
	}
	tamperings{
		"another hash":   {func(e *evidence) { e.events[0].Hash[0]++ }, findings{"hash_mismatch a#1 @0: the stored hash does not match the bytes"}},
		"no bytes":       {func(e *evidence) { e.events[0].Canon = nil }, findings{"canon_unreadable a#1 @0: parse canonical event: truncated"}},
		"no signature":   {func(e *evidence) { e.events[0].Signature = nil }, findings{"signature_invalid a#1 @0" + badSignature}},
		"another stream": {func(e *evidence) { e.events[0].Stream = "b" }, findings{`sequence_gap b#1 @0: the bytes belong to event 1 of "a"`}},
		"another number": {func(e *evidence) { e.events[0].Seq = 2 }, findings{`sequence_gap a#2 @0: the bytes belong to event 1 of "a"`}},
		"before the log": {elsewhere(-1), findings{"leaf_mismatch a#1 @-1: entry -1 of the log is a different event"}},
		"after the log":  {elsewhere(1), findings{"leaf_mismatch a#1 @1: entry 1 of the log is a different event"}},
		"far after it":   {elsewhere(1 << 20), findings{"leaf_mismatch a#1 @1048576: entry 1048576 of the log is a different event"}},
		"another entry":  {func(e *evidence) { e.leaves[0][0]++; e.log() }, findings{"leaf_mismatch a#1 @0: entry 0 of the log is a different event"}},
		"a signature of no key": {func(e *evidence) {
			*e = *evidenceOf(streamOf("a", nil)...)
			e.events[0].Signature = []byte{1}
		}, findings{"signature_invalid a#1 @0: the bytes name no key"}},
		"another spelling": {func(e *evidence) { e.log(opening("b", "noted", `{"b":1,"a":2}`, signer)) }, findings{
			"canon_unreadable b#1 @1: parse canonical event: the data is not in canonical form",
		}},
	}.try(t, func() *evidence { return plain(1) })
}

func TestLinkIsCheckedUnlessThePreviousEventIsInvalid(t *testing.T) {
	t.Parallel()
	stray := func(seq int64) audit.BundleEvent {
		return recordRow(audit.Record{Stream: "a", Seq: seq, Data: []byte("{}")}, signer)
	}
	tamperings{
		"a gap":                {func(e *evidence) { e.log(stray(5)) }, findings{"sequence_gap a#5 @2: 2 events before it are missing, starting at 3"}},
		"no link":              {func(e *evidence) { e.log(stray(3)) }, findings{"chain_broken a#3 @2" + unlinked}},
		"after a number twice": {func(e *evidence) { e.log(stray(2), stray(3)) }, findings{"sequence_gap a#2 @2: it comes after event 2"}},
		"after a forged one":   {func(e *evidence) { e.log(stray(3)); e.events[1].Signature = nil }, findings{"signature_invalid a#2 @1" + badSignature}},
		"after an edited column": {func(e *evidence) { e.log(stray(3)); e.events[1].Type = "x" }, findings{
			"columns_edited a#2 @1: the column type does not match the bytes", "chain_broken a#3 @2" + unlinked,
		}},
		"earlier in the log": {func(e *evidence) { e.swapFirst(1) }, findings{
			"leaf_mismatch a#2 @0: it is logged before its predecessor, which is entry 1",
		}},
		"in one place": {func(e *evidence) { e.events[0].Index = e.events[1].Index }, findings{
			"event_missing @0" + eventGone,
			"leaf_mismatch a#1 @1: entry 1 of the log is a different event",
			"leaf_mismatch a#2 @1: two events claim to be this entry of the log",
		}},
	}.try(t, func() *evidence { return plain(2) })
}

func TestUnsignedEventsMayOnlyStartALog(t *testing.T) {
	t.Parallel()
	streams := func(e *evidence, by ...*audit.Signer) {
		for i, name := range []string{"a", "b", "c"} {
			e.log(streamOf(name, by[i])...)
		}
	}
	tamperings{
		"at the beginning": {func(e *evidence) { e.log(streamOf("a", nil, nil, signer)...) }, nil},
		"under no checkpoint": {func(e *evidence) { e.log(streamOf("a", nil, nil)...); e.signAt(1) }, findings{
			"signature_invalid a#2 @1: it has no signature, and no checkpoint covers it",
		}},
		"later in a stream": {func(e *evidence) { e.log(streamOf("a", signer, nil, nil)...) }, findings{
			"signature_invalid a#2 @1: the event is unsigned, but an earlier event is signed",
			"signature_invalid a#3 @2: the event is unsigned, but an earlier event is signed",
			"signature_invalid a#3 @2" + unsignedLate,
		}},
		"between signed ones":            {func(e *evidence) { streams(e, signer, nil, signer) }, findings{"signature_invalid b#1 @1" + unsignedLate}},
		"between signed ones, backwards": {func(e *evidence) { streams(e, signer, nil, signer); e.swapFirst(2) }, findings{"signature_invalid b#1 @1" + unsignedLate}},
		"around a signed one":            {func(e *evidence) { streams(e, nil, signer, nil) }, findings{"signature_invalid c#1 @2" + unsignedLate}},
		"around a signed one, backwards": {func(e *evidence) { streams(e, nil, signer, nil); e.swapFirst(2) }, findings{"signature_invalid a#1 @2" + unsignedLate}},
	}.try(t, func() *evidence { return evidenceOf() })
}

func TestStreamsMustBeSortedAndHaveTicketRows(t *testing.T) {
	t.Parallel()
	const (
		scattered = ": its events are not contiguous in the bundle"
		noRow     = ": the ticket is missing, but its events exist"
		noEvents  = "#1: the ticket exists, but its events are missing"
	)
	order := func(events ...int) func(*evidence) {
		return func(e *evidence) {
			all := e.events
			e.events, e.manifest.Selection = nil, "a day"
			for _, i := range events {
				e.events = append(e.events, all[i])
			}
		}
	}
	tamperings{
		"streams backwards":       {order(0, 1, 3, 2), findings{"sequence_gap a" + scattered}},
		"a ticket after a stream": {order(0, 2, 1), findings{"sequence_gap T2" + scattered}},
		"tickets backwards":       {order(1, 0), findings{"event_missing T1" + noEvents, "sequence_gap T1" + scattered, "ticket_edited T1" + noRow}},
		"no events of the last":   {order(0), findings{"event_missing T2" + noEvents}},
		"no row of the first":     {func(e *evidence) { e.tickets = e.tickets[1:] }, findings{"ticket_edited T1" + noRow}},
	}.try(t, func() *evidence {
		e := evidenceOfTickets(named(1), named(2))
		e.log(slices.Concat(streamOf("a", signer), streamOf("b", signer))...)
		return e
	})
}

func TestAccessStreamsMayComeFirstAsEarlierReleasesExportedThem(t *testing.T) {
	t.Parallel()
	order := func(events ...int) func(*evidence) {
		return func(e *evidence) {
			all := e.events
			e.events = nil
			for _, i := range events {
				e.events = append(e.events, all[i])
			}
		}
	}
	tamperings{
		"by name":                  {order(0, 1, 2, 3, 4), nil},
		"access streams first":     {order(0, 2, 3, 1, 4), nil},
		"access streams backwards": {order(0, 1, 3, 2, 4), findings{"sequence_gap acc_1: its events are not contiguous in the bundle"}},
		"other streams backwards":  {order(0, 4, 2, 3, 1), findings{"sequence_gap absence/bo: its events are not contiguous in the bundle"}},
		"a ticket after them":      {order(2, 0, 1, 3, 4), findings{"sequence_gap T1: its events are not contiguous in the bundle"}},
	}.try(t, func() *evidence {
		e := evidenceOfTickets(named(1))
		e.log(slices.Concat(streamOf("absence/bo", signer), streamOf("acc_1", signer), streamOf("acc_2", signer), streamOf("config", signer))...)
		return e
	})
}

// rowEdits are found in the row of approvedStory even if its events cannot all be replayed.
var rowEdits = tamperings{
	"nothing":      {func(*evidence) {}, nil},
	"more events":  {func(e *evidence) { e.tickets[0].Version++ }, findings{"sequence_gap T1#5: the ticket has had 6 events, but the last one present is number 5"}},
	"fewer events": {func(e *evidence) { e.tickets[0].Version-- }, findings{"ticket_edited T1#5: the ticket says that it has had 4 events, and there are 5"}},
	"head":         {func(e *evidence) { e.tickets[0].Head = nil }, findings{"ticket_edited T1#5: the ticket names a different last event"}},
	"digest":       {func(e *evidence) { e.tickets[0].Digest = "x" }, findings{"ticket_edited T1#5: the ticket's request digest is not the one that was decided on"}},
	"contents":     {func(e *evidence) { e.tickets[0].Contents = "replaced" }, findings{"contents_replaced T1#5: the stored call is not the one that the approvers decided on"}},
}

func TestTicketRowMustMatchItsEvents(t *testing.T) {
	t.Parallel()
	s := approvedStory()
	fresh := func() *evidence { return evidenceOfTickets(s) }
	rowEdits.try(t, fresh)
	tamperings{
		"state": {func(e *evidence) { e.tickets[0].State = "denied" }, findings{`ticket_edited T1#5: the ticket is "denied", but its events say "approved"`}},
		"key":   {func(e *evidence) { e.tickets[0].Key = false }, findings{"key_destroyed T1#5: its key and data were destroyed, but no event records that"}},
		"plan": {func(e *evidence) { e.tickets[0].Plan = nil }, findings{
			"ticket_edited T1#5: the ticket's plan differs from the one frozen at submit: its approvers were changed",
		}},
	}.try(t, fresh)
}

func TestTicketKeyMustMatchItsShredding(t *testing.T) {
	t.Parallel()
	s, old := full(1), named(2)
	s.must(s.ticket.Shred(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, "asked to", at))
	old.entries[0].Event.Data.Created.BodyCommitment = ""
	old.reseal(0)
	e := evidenceOfTickets(s, old)
	e.tickets[1].Key = false
	require.Empty(t, findingsOf(e.verify(t)))
	e.tickets[0].Key = true
	require.Equal(t, []audit.Finding{{
		Class: audit.ClassKey, Stream: s.ticket.ID, Seq: s.ticket.Version, Detail: "its events say that its key was destroyed, but the key exists",
	}}, e.verify(t).Findings)
}

func TestContentsAreComparedWithTheDigest(t *testing.T) {
	t.Parallel()
	ticket := named(1).ticket
	require.EqualValues(t, "kept", audit.ContentsOf(ticket))
	ticket.Call.Body = []byte("[]")
	require.EqualValues(t, "replaced", audit.ContentsOf(ticket))
}

func TestReplayContinuesAfterABreachAndStopsAtAnIllegalTransition(t *testing.T) {
	t.Parallel()
	second := func(change func(*approvals.Event)) func(*evidence) {
		return func(e *evidence) {
			s := approvedStory()
			change(&s.entries[1].Event)
			s.reseal(1)
			*e = *evidenceOfTickets(s)
			e.tickets[0].Digest = "x"
		}
	}
	tamperings{
		"a broken rule": {second(func(e *approvals.Event) { e.At = at.Add(time.Hour) }), findings{
			"rule_broken T1#2 @1: the decision came after the deadline", "ticket_edited T1#5: the ticket's request digest is not the one that was decided on",
		}},
		"no such step": {second(func(e *approvals.Event) { e.State = approvals.Denied }), findings{
			`illegal_transition T1#2 @1: ticket.decided cannot take a ticket from "pending" to "denied"`,
		}},
		"no decision": {second(func(e *approvals.Event) { e.Data.Decision = nil }), findings{"illegal_transition T1#2 @1: ticket.decided lacks its required data"}},
	}.try(t, func() *evidence { return evidenceOf() })
}

func TestAcknowledgedTicketIsStillPartlyChecked(t *testing.T) {
	t.Parallel()
	s := approvedStory()
	acknowledgedAt := func(i int) func() *evidence {
		return func() *evidence {
			e := evidenceOfTickets(s)
			e.events[i].Canon = []byte("nonsense")
			e.acknowledged = []audit.BundleAcknowledged{acknowledge(t, e.events[i], signer)}
			return e
		}
	}
	rowEdits.try(t, acknowledgedAt(1))
	tamperings{
		"without its first event no digest is known": {func(e *evidence) { e.tickets[0].Digest = "x" }, nil},
		"nor a head after a forged last one":         {func(e *evidence) { e.events[4].Signature, e.tickets[0].Head = nil, nil }, findings{"signature_invalid T1#5 @4" + badSignature}},
		"its entry is another":                       {func(e *evidence) { e.leaves[0][0]++; e.log() }, findings{"leaf_mismatch T1#1 @0: entry 0 of the log is a different event"}},
		"nobody signed a second one": {func(e *evidence) { e.acknowledged = append(e.acknowledged, audit.BundleAcknowledged{}) }, findings{
			"signature_invalid audit: an acknowledgement is not signed by a certified key",
		}},
	}.try(t, acknowledgedAt(0))
	tamperings{
		"the row need not know of it": {func(e *evidence) { e.tickets[0].Version, e.tickets[0].Head = 4, e.events[3].Hash }, nil},
		"nor the log":                 {func(e *evidence) { e.events[4].Index, e.leaves = nil, e.leaves[:4]; e.log() }, nil},
	}.try(t, acknowledgedAt(4))
}

func TestQuickSkipsSignaturesColumnsAndReplay(t *testing.T) {
	t.Parallel()
	e := evidenceOfTickets(approvedStory())
	e.against.Quick = true
	e.events[0].Signature, e.events[1].Type = nil, "x"
	e.tickets[0].Head, e.tickets[0].Contents = nil, audit.ContentsReplaced
	e.keep(4)
	e.against.Kept[0].Receipt = &audit.Receipt{}
	f := e.files()
	f["events/00000001.ndjson"] = `{"more":1,` + f["events/00000001.ndjson"][1:]
	r := f.verify(t, e.against)
	require.Empty(t, findingsOf(r))
	require.True(t, r.Quick)
}

// An acknowledged event's hash comes only from its row, and could equal the zero hash of a missing entry.
func TestAcknowledgedEventMustHaveAValidIndex(t *testing.T) {
	t.Parallel()
	e := plain(1)
	e.events = append(e.events, audit.BundleEvent{Index: new(int64(1)), Stream: "b", Seq: 1, Hash: make([]byte, 32)})
	e.acknowledged = []audit.BundleAcknowledged{acknowledge(t, e.events[1], signer)}
	require.Equal(t, findings{"leaf_mismatch b#1 @1: entry 1 of the log is a different event"}, findingsOf(e.verify(t)))
}
