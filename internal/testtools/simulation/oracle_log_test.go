package simulation_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/testtools/harness"
)

// checkLog exports the audit log. It must verify with this build. The last release must verify it too, except for the
// tickets with a default callback, whose key it does not know.
func (o *oracle) checkLog() {
	g := o.gate
	g.run("audit", "export", "--out", "evidence.tar")
	o.verify(g.binary, "evidence.tar")
	bundle, err := os.ReadFile(filepath.Join(g.dir, "evidence.tar"))
	require.NoError(o.t, err)
	o.secrets.read(inEvents, "the bundle", string(bundle))

	hasNewKey := func(x *team) bool { return x.defaultCallback != nil }
	if g.released == "" {
		return
	}
	if !slices.ContainsFunc(o.teams, hasNewKey) {
		o.verify(g.released, "evidence.tar")
		return
	}
	sampled := map[string]bool{}
	o.eachCall(func(i *intent, t ticket) {
		kind := fmt.Sprint(t.State, coverOf(i, t), t.Finding != nil)
		if hasNewKey(i.team) || sampled[kind] {
			return
		}
		sampled[kind] = true
		g.run("audit", "export", "--ticket", t.ID, "--out", t.ID+".tar")
		o.verify(g.released, t.ID+".tar")
	})
	o.counts["the last release verifies one ticket"] = len(sampled)
}

func (o *oracle) verify(binary, bundle string) {
	key, err := harness.PublicKey(o.gate.keys.Checkpoint)
	require.NoError(o.t, err)
	_, err = harness.Output(o.t.Context(), o.gate.dir, nil, binary, "audit", "verify", bundle, "--key", key.Text)
	assert.NoError(o.t, err, "seed %d", o.seed)
}
