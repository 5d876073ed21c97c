package simulation_test

import (
	"os"
	"path/filepath"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/test/harness"
)

// checkLog exports the audit log, which must verify.
func (o *oracle) checkLog() {
	g := o.gate
	g.run("audit", "export", "--out", "evidence.tar")
	key, err := harness.PublicKey(g.keys.Checkpoint)
	require.NoError(o.t, err)
	_, err = harness.Output(o.t.Context(), g.dir, nil, g.binary, "audit", "verify", "evidence.tar", "--key", key.Text)
	assert.NoError(o.t, err, "seed %d", o.seed)

	bundle, err := os.ReadFile(filepath.Join(g.dir, "evidence.tar"))
	require.NoError(o.t, err)
	o.secrets.read(inEvents, "the bundle", string(bundle))
}
