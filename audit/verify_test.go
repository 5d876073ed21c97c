package audit_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

const (
	eventGone  = ": the log has an entry here, but its event is missing"
	exportAnew = ": if it is newer than the bundle, export a new bundle and verify it with this same copy of the checkpoint"
)

func TestAReportCountsWhatWasChecked(t *testing.T) {
	t.Parallel()
	e := evidenceOfTickets(named(1), named(2), named(3))
	e.log(slices.Concat(streamOf("a", nil), streamOf("b", signer, signer, signer))...)
	e.swapFirst(3) // unsigned events must come first
	e.leaves, e.events[6].Index = e.leaves[:6], nil
	e.signAt(2, 5)
	e.checkpoints[1].At = "2027-01-01T00:00:00.000000Z"
	e.tickets[0].Contents = audit.ContentsKept
	e.keep(1, 4, 5)
	e.against.Checkpoints = []audit.Checkpoint{e.checkpoint(5), e.checkpoint(0), e.checkpoint(2)}
	var told []int64
	e.against.Progress = func(events int64) { told = append(told, events) }
	require.Equal(t, audit.Report{
		Origin: "gate/1", Manifest: audit.Manifest{Format: "countersign-evidence/v1", Leaves: 6},
		Events: 7, Tickets: 3, Streams: 2, Signed: 5, SignedAt: e.checkpoints[1].At, Checkpoints: 2,
		Kept: 5, Unsigned: 1, Open: 2, Contents: 1, Findings: []audit.Finding{}, Counts: map[audit.Class]int64{},
	}, e.verify(t))
	require.Equal(t, []int64{7}, told)
}

func TestProgressIsReportedDuringVerification(t *testing.T) {
	t.Parallel()
	f := evidenceOf().files()
	f["events/1"] = strings.Repeat(strings.Repeat("x", 64<<10)+"\n", 5)
	var told []int64
	f.verify(t, audit.VerifyConfig{Key: public(gate), Progress: func(events int64) { told = append(told, events) }})
	require.Equal(t, []int64{2, 4, 5}, told)
}

func TestVerifyBundleRequiresTheLogKey(t *testing.T) {
	t.Parallel()
	_, err := audit.VerifyBundle(t.Context(), must(readArchive(plain(1).files().packed())), audit.VerifyConfig{})
	require.EqualError(t, err, "verify a bundle: the key of the log is required")
}

func TestAllFindingsAreCountedAndTheEarliestKept(t *testing.T) {
	t.Parallel()
	e := plain(1)
	e.leaves = append(e.leaves, make([]audit.Hash, 129)...)
	e.log(streamOf("b", signer)...)
	e.events[1].Type = "edited" // found first, and last in the log
	for limit, described := range map[int]int{0: 100, 1: 1, 129: 129} {
		e.against.MaxFindings = limit
		r := e.verify(t)
		require.Equal(t, map[audit.Class]int64{audit.ClassMissing: 129, audit.ClassColumns: 1}, r.Counts)
		require.Len(t, r.Findings, described)
		for i, f := range findingsOf(r) {
			require.Equal(t, fmt.Sprintf("event_missing @%d%s", i+1, eventGone), f)
		}
	}
}

func TestNarrowerFindingSortsFirst(t *testing.T) {
	t.Parallel()
	e := plain(4)
	e.signAt(2, 3)
	e.events, e.leaves[2] = e.events[:2], audit.Hash{}
	e.against.Checkpoints = []audit.Checkpoint{{Origin: "gate/1", Size: 3}}
	require.Equal(t, findings{
		"event_missing @2" + eventGone,
		"event_missing @3" + eventGone,
		"tree_mismatch @2..3: the log does not match the checkpoint of 3 entries",
		"log_forked @0..3: the log does not match the checkpoint of 3 entries that you kept",
	}, findingsOf(e.verify(t)))
}

func TestStreamsOfMissingEventsAreBounded(t *testing.T) {
	t.Parallel()
	for others, whose := range map[int64]string{199: " a#1", 200: ""} {
		e := plain(1)
		e.events, e.against.MaxFindings = nil, 2
		for i := range others {
			e.unbound = append(e.unbound, audit.BundleUnbound{Index: i + 1})
		}
		e.unbound = append(e.unbound, audit.BundleUnbound{Stream: "a", Seq: 1})
		require.Equal(t, findings{"event_missing" + whose + " @0" + eventGone}, findingsOf(e.verify(t)))
	}
}

func TestSelectionMustHaveEveryEventInItsRange(t *testing.T) {
	t.Parallel()
	span := func(from, to int64) func(*evidence) {
		return func(e *evidence) { e.manifest = audit.Manifest{Selection: "a day", From: from, To: to} }
	}
	tamperings{
		"what is there":       {span(1, 2), nil},
		"from before the log": {span(-1, 2), findings{"event_missing @0" + eventGone}},
		"beyond the log":      {span(1, 9), findings{"event_missing @2" + eventGone}},
	}.try(t, func() *evidence {
		e := evidenceOf(slices.Concat(streamOf("a", signer), streamOf("b", signer), streamOf("c", signer))...)
		e.events = e.events[1:2]
		return e
	})
}

func TestOnlyAnEmptyLogNeedsNoCheckpoint(t *testing.T) {
	t.Parallel()
	require.True(t, evidenceOf().verify(t).OK())
	e := plain(1)
	e.signAt()
	require.Equal(t, findings{
		"checkpoint_missing: no checkpoint covers any of the log: if the log is new, export it again",
	}, findingsOf(e.verify(t)))
}

func TestAKeyCountsOnlyWithItsOwnCertificate(t *testing.T) {
	t.Parallel()
	const unknown = `signature_invalid a#1 @0: the key "KEY" is not allowed to sign events`
	tamperings{
		"under another id": {func(e *evidence) { e.keys[0].KeyID = "x" }, findings{unknown, `certificate_invalid: key "x": the certificate is for KEY`}},
		"without one":      {func(e *evidence) { e.keys[0].Certificate = "" }, findings{unknown, `certificate_invalid: key "KEY": ` + audit.ErrCertificate.Error()}},
	}.try(t, func() *evidence { return plain(1) })
}

// threeCheckpoints has four events, and checkpoints of two, three and four.
func threeCheckpoints() *evidence {
	e := plain(4)
	e.signAt(2, 3, 4)
	return e
}

func TestCheckpointFindingNamesItsRange(t *testing.T) {
	t.Parallel()
	const (
		columns = ": the columns of the checkpoint of 4 entries do not match its note"
		grows   = ": size and time must not decrease"
	)
	tamperings{
		"no note":      {func(e *evidence) { e.checkpoints[2].Note = "" }, findings{"checkpoint_invalid @3..4: the checkpoint of 4 entries: not a checkpoint that this key signed"}},
		"another size": {func(e *evidence) { e.checkpoints[2].Size = 1 }, findings{"checkpoint_invalid @3..3" + columns}},
		"another root": {func(e *evidence) { e.checkpoints[2].Root = nil }, findings{"checkpoint_invalid @3..4" + columns}},
		"twice":        {func(e *evidence) { e.signAt(4, 4) }, findings{"checkpoint_invalid @4..4: the checkpoint of 4 entries follows one of 4" + grows}},
		"smaller":      {func(e *evidence) { e.signAt(4, 2) }, findings{"checkpoint_invalid @2..4: the checkpoint of 2 entries follows one of 4" + grows}},
		"earlier":      {func(e *evidence) { e.checkpoints[2].At = "2020" }, findings{"checkpoint_invalid @4..4: the checkpoint of 4 entries follows one of 3" + grows}},
		"gone": {func(e *evidence) { e.checkpoints = slices.Delete(e.checkpoints, 1, 2) }, findings{
			"checkpoint_missing @2..4: the checkpoint of 4 entries follows one of 3, which is missing",
		}},
		"beyond the log": {func(e *evidence) { e.events, e.leaves = e.events[:2], e.leaves[:2] }, findings{
			"log_truncated @2..3: a checkpoint covers 3 entries, but the log has 2",
			"log_truncated @2..4: a checkpoint covers 4 entries, but the log has 2",
		}},
		"of another log, which is said once": {func(e *evidence) {
			signed := e.checkpoints
			e.events, e.leaves = e.events[:2], e.leaves[:2]
			e.log(streamOf("b", signer, signer)...)
			e.checkpoints = signed
		}, findings{"tree_mismatch @2..3: the log does not match the checkpoint of 3 entries"}},
	}.try(t, threeCheckpoints)
}

func TestLogNameChangesOnlyWithAContinuation(t *testing.T) {
	t.Parallel()
	const (
		unsaid  = ", but no continuation leads to that name"
		invalid = "checkpoint_invalid: a continuation of the log: "
	)
	tamperings{
		"twice": {func(e *evidence) {
			e.continueAs("gate/3", e.checkpoint(1))
			e.signAs("gate/2", 2)
			e.signAs("gate/3", 3)
		}, nil},
		"unsaid":         {func(e *evidence) { e.signAs("gate/3", 2) }, findings{"checkpoint_invalid @1..2: the checkpoint of 2 entries is for gate/3" + unsaid}},
		"and back":       {func(e *evidence) { e.signAs("gate/2", 2); e.signAs("gate/1", 3) }, findings{"checkpoint_invalid @2..3: the checkpoint of 3 entries is for gate/1" + unsaid}},
		"to the same":    {func(e *evidence) { e.continueAs("gate/2", e.checkpoint(1)) }, findings{invalid + "gate/2 cannot follow gate/2"}},
		"another column": {func(e *evidence) { e.continued[0].Origin = "gate/3" }, findings{invalid + "gate/2 cannot follow gate/1"}},
		"no note":        {func(e *evidence) { e.continued[0].Note = "" }, findings{invalid + audit.ErrContinuation.Error()}},
	}.try(t, func() *evidence {
		e := plain(3)
		e.signAt(1)
		e.continueAs("gate/2", e.checkpoint(1))
		return e
	})
}

func TestForkFindingStartsAtTheLastMatchingCheckpoint(t *testing.T) {
	t.Parallel()
	const unlisted = "checkpoint_missing @2..3: the checkpoint of 3 entries that you kept is not among the log's checkpoints"
	tamperings{
		"another root":   {func(e *evidence) { e.against.Checkpoints[0].Root[0]++ }, findings{"log_forked @2..3: the log does not match the checkpoint of 3 entries that you kept"}},
		"left out":       {func(e *evidence) { e.signAt(2, 4) }, findings{unlisted}},
		"after the last": {func(e *evidence) { e.signAt(2) }, findings{unlisted + exportAnew}},
		"beyond the log": {func(e *evidence) { e.against.Checkpoints[0].Size = 5 }, findings{
			"log_truncated @4..5: the checkpoint that you kept covers 5 entries, but the log has 4" + exportAnew,
		}},
	}.try(t, func() *evidence {
		e := threeCheckpoints()
		e.against.Checkpoints = []audit.Checkpoint{e.checkpoint(3), e.checkpoint(2)}
		return e
	})
}

func TestContinuationAccountsOnlyForKnownCheckpoints(t *testing.T) {
	t.Parallel()
	e := plain(2)
	e.continueAs("gate/2", audit.Checkpoint{Origin: "gate/1", Size: 10})
	e.continueAs("gate/4", audit.Checkpoint{Origin: "gate/3", Size: 20})
	type outcome struct{ kept, lost, found int }
	for c, want := range map[audit.Checkpoint]outcome{
		e.checkpoint(1):              {kept: 1},
		{Origin: "gate/1", Size: 1}:  {lost: 1},
		{Origin: "gate/1", Size: 10}: {lost: 1},
		{Origin: "gate/1", Size: 11}: {found: 1},
		{Origin: "gate/2", Size: 99}: {lost: 1},
		{Origin: "gate/3", Size: 19}: {lost: 1},
		{Origin: "gate/3", Size: 21}: {found: 1},
		{Origin: "gate/4", Size: 5}:  {found: 1},
	} {
		e.against.Checkpoints = []audit.Checkpoint{c}
		r := e.verify(t)
		require.Equal(t, want, outcome{r.Kept, r.Lost, len(r.Findings)}, "%s of %d", c.Origin, c.Size)
	}
}

func TestAReceiptNeedsItsEventIfItsStreamIsInTheBundle(t *testing.T) {
	t.Parallel()
	gone := findings{"log_truncated a#2: a receipt was issued for this event, but the event is missing"}
	tamperings{
		"a signed entry": {func(e *evidence) { e.events = e.events[:1] }, gone}, // an export has whole streams
		"an open entry":  {func(e *evidence) { e.events = e.events[:1]; e.signAt(1) }, gone},
		"no entry":       {func(e *evidence) { e.events, e.leaves = e.events[:1], e.leaves[:1]; e.signAt(1) }, gone},
		"another event":  {func(e *evidence) { e.against.Kept[1].Hash[0]++ }, findings{"log_forked a#2 @1: a receipt was issued for a different event at this position"}},
	}.try(t, func() *evidence {
		e := plain(2)
		e.manifest.Selection = "a day"
		e.keep(0, 1)
		return e
	})
}
