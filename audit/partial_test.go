package audit_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// approvedWorld is the log of three calls that two people have approved.
func approvedWorld() *world {
	var stories []*story
	for n := range byte(3) {
		s := named(n + 1)
		s.approve("ana")
		s.approve("bo")
		stories = append(stories, s)
	}
	return worldOf(stories...)
}

// only leaves the events of one stream in a bundle, as an export of one ticket does.
func (w *world) only(stream string) {
	w.events = slices.DeleteFunc(w.events, func(e audit.BundleEvent) bool { return e.Stream != stream })
	w.tickets = slices.DeleteFunc(w.tickets, func(t audit.BundleTicket) bool { return t.ID != stream })
	w.manifest = &audit.Manifest{MadeAt: at, Selection: "ticket " + stream}
}

func (w *world) keptOf(i int) audit.Kept {
	e := w.events[i]
	return audit.Kept{Stream: e.Stream, Seq: e.Seq, Hash: audit.Hash(e.Hash)}
}

// No key signs the manifest, so it cannot be trusted.
func TestFullBundleMustHaveEveryEvent(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	gone := w.tickets[1].ID
	w.events = slices.DeleteFunc(w.events, func(e audit.BundleEvent) bool { return e.Stream == gone })
	w.tickets = slices.Delete(w.tickets, 1, 2)
	for _, m := range []audit.Manifest{{}, {From: 3, To: 4}, {From: -5, To: 1}, {To: 1 << 40}} {
		w.manifest = &m
		require.Equal(t, map[audit.Class]int64{audit.ClassMissing: 5}, w.verify(t, audit.VerifyConfig{}).Counts)
	}
}

func TestLogWithoutACheckpointFails(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	w.checkpoints = nil // an attacker with an event key can rewrite the whole log
	require.Equal(t, map[audit.Class]int64{audit.ClassCheckpointGone: 1}, w.verify(t, audit.VerifyConfig{}).Counts)

	// An attacker without a key writes events in the old unsigned format.
	sub, plan := submission()
	tr, err := approvals.Submit(sub, plan, directory, at)
	require.NoError(t, err)
	entry, err := audit.Seal(tr.Events[0], audit.Genesis(tr.Ticket.ID), nil)
	require.NoError(t, err)
	forged := &world{log: w.log, events: []audit.BundleEvent{row(entry)}, tickets: []audit.BundleTicket{ticketRow(tr.Ticket, entry.Hash)}}
	require.Equal(t, map[audit.Class]int64{audit.ClassSignature: 1}, forged.verify(t, audit.VerifyConfig{}).Counts)
}

// A growing log is signed every two seconds, so a checkpoint that is fetched after the export is always too new.
func TestCheckpointNewerThanTheBundleGetsAdvice(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	last := len(w.checkpoints) - 1
	newer, err := audit.OpenCheckpoint(w.checkpoints[last].Note, public(w.log))
	require.NoError(t, err)
	w.checkpoints = w.checkpoints[:last]
	report := w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{newer}})
	require.Equal(t, map[audit.Class]int64{audit.ClassCheckpointGone: 1}, report.Counts)
	require.Contains(t, report.Findings[0].Detail, "export a new bundle and verify it with this same copy")
}

func TestEmptySelectionFails(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	w.only("tkt_gone")
	require.Equal(t, map[audit.Class]int64{audit.ClassMissing: 1}, w.verify(t, audit.VerifyConfig{}).Counts)
}

// An old receipt is checked against one day's bundle, or against a log whose old events were deleted.
func TestReceiptOutsideTheBundleIsCheckedAgainstTheLog(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	kept := w.keptOf(0)
	w.only(w.tickets[2].ID)
	r := w.verify(t, audit.VerifyConfig{Kept: []audit.Kept{kept}})
	require.Empty(t, r.Findings)
	require.Equal(t, []int{1, 1}, []int{r.Kept, r.Absent})

	kept.Hash[0] ^= 1
	r = w.verify(t, audit.VerifyConfig{Kept: []audit.Kept{kept}})
	require.Equal(t, map[audit.Class]int64{audit.ClassTruncated: 1}, r.Counts, "the log has no such entry")
	require.Zero(t, r.Kept)
}

// The report says whether the log extends an external checkpoint, even if a continuation accounts for its loss.
func TestLostCheckpointIsNotCountedAsKept(t *testing.T) {
	t.Parallel()
	w, before := approvedWorld(), worldOf(named(4))
	before.log = w.log
	before.checkpoints = nil
	var tree audit.Tree
	for _, l := range before.leaves {
		tree.Add(audit.Hash(l.hash))
	}
	before.sign(tree, at)
	known, err := audit.OpenCheckpoint(before.checkpoints[0].Note, public(w.log))
	require.NoError(t, err)
	note, err := audit.SignContinuation(w.log, audit.Continuation{Origin: "gate/2", Known: known, By: "ana", Reason: "a backup"})
	require.NoError(t, err)
	w.continued = []audit.BundleContinuation{{Origin: "gate/2", Note: note}}

	r := w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{known}})
	require.Empty(t, r.Findings)
	require.Equal(t, []int{0, 1}, []int{r.Kept, r.Lost})
	still, err := audit.OpenCheckpoint(w.checkpoints[0].Note, public(w.log))
	require.NoError(t, err)
	r = w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{known, still}})
	require.Equal(t, []int{1, 1}, []int{r.Kept, r.Lost})

	split := known // another checkpoint of the same size
	split.Root[0] ^= 1
	r = w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{split}})
	require.Equal(t, map[audit.Class]int64{audit.ClassFork: 1}, r.Counts)
}

// The second restore loses the continuation that followed the first.
func TestLogRestoredTwiceFromOneBackupVerifies(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	still, err := audit.OpenCheckpoint(w.checkpoints[0].Note, public(w.log))
	require.NoError(t, err)
	lost := audit.Checkpoint{Origin: "gate/1", Size: 70, Root: audit.Hash{1}} // before the first
	known := audit.Checkpoint{Origin: "gate/2", Size: 40, Root: audit.Hash{2}}
	later := audit.Checkpoint{Origin: "gate/2", Size: 41, Root: audit.Hash{3}}
	continued := func(origin string) {
		note, err := audit.SignContinuation(w.log, audit.Continuation{Origin: origin, Known: known, By: "ana", Reason: "the backup once more"})
		require.NoError(t, err)
		w.continued = []audit.BundleContinuation{{Origin: origin, Note: note}}
	}
	continued("gate/3")
	r := w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{still, lost, known}})
	require.Empty(t, r.Findings)
	require.Equal(t, []int{1, 2}, []int{r.Kept, r.Lost})
	r = w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{later}})
	require.Equal(t, map[audit.Class]int64{audit.ClassTruncated: 1}, r.Counts, "no continuation accounts for it")
	continued("gate/4")
	r = w.verify(t, audit.VerifyConfig{})
	require.Equal(t, map[audit.Class]int64{audit.ClassCheckpoint: 1}, r.Counts, "a name that follows nothing")
}

func TestCheckpointOfALaterContinuationGetsAdvice(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	for origin, said := range map[string]bool{"gate/1": false, "gate/2": true} {
		r := w.verify(t, audit.VerifyConfig{Checkpoints: []audit.Checkpoint{{Origin: origin, Size: 6, Root: audit.Hash{1}}}})
		require.Equal(t, map[audit.Class]int64{audit.ClassFork: 1}, r.Counts)
		require.Equal(t, said, strings.Contains(r.Findings[0].Detail, "gate/2, a continuation of the log that the bundle does not have"), r.Findings[0].Detail)
	}
}

// The holder of an event key can sign any receipt, and put a real event's hash in it.
func TestReceiptThatContradictsTheLogIsFound(t *testing.T) {
	t.Parallel()
	s := onceOnly(t)
	claimed, err := s.ticket.Claim("w1", directory, s.ticket.Plan, at)
	require.NoError(t, err)
	s.write(claimed)
	sent, err := s.ticket.BeginExecution(1, "w1", s.ticket.Digest, directory, s.ticket.Plan, at)
	require.NoError(t, err)
	s.write(sent)
	last := s.entries[len(s.entries)-1]
	w := worldOf(s)
	for name, forge := range map[string]func(*audit.Receipt){
		"":                   func(*audit.Receipt) {},
		"left out for space": func(r *audit.Receipt) { r.Stages, r.Decisions, r.Shortened = nil, nil, true },
		"left out for people from whom it is hidden": func(r *audit.Receipt) { r.Call.TargetSHA256, r.Call.BodySHA256 = "", "" },
		"!another person": func(r *audit.Receipt) { r.Decisions[0].Person = "chen" },
		"!another call":   func(r *audit.Receipt) { r.Call.TargetSHA256 = r.Call.BodySHA256 },
		"!another caller": func(r *audit.Receipt) { r.Caller = "ci" },
		"!a result":       func(r *audit.Receipt) { r.Result = &audit.ReceiptResult{State: approvals.Succeeded} },
	} {
		receipt := audit.NewReceipt(s.ticket, last.Event, last.Hash)
		forge(&receipt)
		text, err := receipt.Sign(signer, "")
		require.NoError(t, err)
		read, err := audit.VerifyReceipt([]byte(text), public(signer))
		require.NoError(t, err)
		r := w.verify(t, audit.VerifyConfig{Kept: []audit.Kept{{Stream: s.ticket.ID, Seq: last.Event.Seq, Hash: last.Hash, Receipt: &read}}})
		require.Equal(t, name == "" || name[0] != '!', r.OK(), "%s: %s", name, shown(r.Findings))
		if !r.OK() {
			require.Equal(t, map[audit.Class]int64{audit.ClassReceipt: 1}, r.Counts, name)
		}
	}
}

// The holder of an event key could record a denial that no approver made.
func TestUnsentTicketEndsOnlyByAPersonOrATimer(t *testing.T) {
	t.Parallel()
	for _, e := range []approvals.Event{
		{Type: approvals.EventDenied, State: approvals.Denied}, {Type: approvals.EventExpired, State: approvals.Expired},
	} {
		s := named(1)
		e.TicketID, e.Seq, e.At, e.Actor = s.ticket.ID, s.ticket.Version+1, at, approvals.Actor{Kind: approvals.ActorTimer}
		s.write(approvals.Transition{Ticket: s.ticket.After(e), Events: []approvals.Event{e}})
		require.Equal(t, map[audit.Class]int64{audit.ClassInvariant: 1}, worldOf(s).verify(t, audit.VerifyConfig{}).Counts, e.Type)
	}
}

func TestBundleOfOneTicketIsOfThatTicket(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	other := w.tickets[0].ID
	w.only(w.tickets[2].ID)
	w.manifest.Selection = "ticket " + other
	require.Equal(t, map[audit.Class]int64{audit.ClassBundle: 1}, w.verify(t, audit.VerifyConfig{}).Counts)
}

func TestReceiptShowsThatATicketsLastEventsWereLeftOut(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	later := w.keptOf(0) // an entry of the log that the bundle has no event for
	later.Stream, later.Seq = w.tickets[2].ID, 99
	w.only(later.Stream)
	require.Equal(t, map[audit.Class]int64{audit.ClassTruncated: 1}, w.verify(t, audit.VerifyConfig{Kept: []audit.Kept{later}}).Counts)
}
