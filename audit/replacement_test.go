package audit_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

var nextGate = must(audit.ParseSigner(func() string {
	private, _, _ := audit.NewKey("gate/1")
	return private
}()))

// replaced is a log of six events. gate has signed the first two, and nextGate has replaced it and signed four.
func replaced() *evidence {
	e := plain(6)
	e.signAt(2, 4)
	e.checkpoints[1].Note = must(audit.SignCheckpoint(nextGate, 4, e.checkpoint(4).Root))
	e.continued = []audit.BundleContinuation{{Origin: "former key 1", Note: must(audit.SignReplacements(nextGate, public(gate), "gate/1"))[0]}}
	e.keys = append(e.keys, audit.BundleKey{KeyID: signer.ID() + " 1", Certificate: must(audit.Certify(nextGate, public(signer)))})
	e.against = audit.VerifyConfig{Key: public(nextGate), Checkpoints: []audit.Checkpoint{e.checkpoint(2)}}
	return e
}

func TestLogVerifiesAcrossAReplacedKey(t *testing.T) {
	t.Parallel()
	r := replaced().verify(t)
	require.Empty(t, r.Findings)
	require.Equal(t, []string{gate.ID()}, r.Replaced)
	require.Equal(t, 1, r.Kept)
}

func TestReplacedKeyProvesNothingNew(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do   func(*evidence)
		want string
	}{
		"it signs a later checkpoint": {func(e *evidence) { e.signAs("gate/1", 6) }, "signed by a key that had been replaced"},
		"it signs the whole log":      {func(e *evidence) { e.signAt(2, 6) }, "only a replaced key has signed"},
		"it alone certifies a key":    {func(e *evidence) { e.keys = e.keys[:1] }, "signature_invalid"},
		"it excuses a loss":           {func(e *evidence) { e.continueAs("gate/2", e.checkpoint(6)) }, "a continuation of the log"},
		"the replacement is missing":  {func(e *evidence) { e.continued = nil }, "checkpoint_invalid"},
		"the auditor still pins it":   {func(e *evidence) { e.against.Key = public(gate) }, "get the new public key from the operator"},
	} {
		e := replaced()
		c.do(e)
		require.Contains(t, fmt.Sprint(findingsOf(e.verify(t))), c.want, name)
	}
}

func TestReplacementNeedsANewKeyWithTheLogsName(t *testing.T) {
	t.Parallel()
	_, err := audit.SignReplacements(newSigner("other"), public(gate), "gate/1")
	require.ErrorContains(t, err, "must have the log's name")
	current := public(nextGate).WithFormer(must(audit.SignReplacements(nextGate, public(gate), "gate/1")))
	_, err = audit.SignReplacements(gate, current, "gate/1")
	require.ErrorContains(t, err, "has signed this log before")
}
