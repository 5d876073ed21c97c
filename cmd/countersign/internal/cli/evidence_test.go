package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// What the page on evidence says can be typed in, and ends well: after a service has kept a log for a
// while, published it, and stopped.
func TestE2ETheLogIsVerifiedAsThePageSays(t *testing.T) {
	t.Parallel()
	dir, url := t.TempDir(), dbtest.Database(t)
	published := filepath.Join(dir, "checkpoints.txt")
	config := write(t, "gate.yaml", strings.NewReplacer(
		"audit: {", fmt.Sprintf("audit: {publish: {file: %q}, ", published), strangersKey, hashOf("bot"),
	).Replace(auditPolicy))
	s := serve(t, url, config)
	got := s.do(t, "POST", "/v1/tickets", []byte(`{"upstream": "ops", "method": "POST", "path": "/restart"}`))
	require.Equal(t, 202, got.status, "%s", got.body)
	s.stop()
	require.Equal(t, 0, s.end(t, startLimit), s.stderr)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "checkpoint.pub"), []byte(checkpointKey(t)), 0o600))

	env := servingEnv(url)
	env["COUNTERSIGN_CONFIG"] = config
	verified := 0
	for line := range strings.Lines(runnable(t, "audit.md") + runnable(t, "reference/verification.md")) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		require.Equal(t, "countersign", words[0])
		for i, w := range words {
			if strings.Contains(w, ".") { // a file in the user's directory
				words[i] = filepath.Join(dir, w)
			}
		}
		r := command(t, env, words[1:]...)
		require.Equal(t, 0, r.code, "%s\n%s%s", line, r.stdout, r.stderr)
		if strings.Contains(r.stdout.String(), "VERIFIED") {
			verified++
			require.Contains(t, r.stdout.String(), "kept elsewhere")
		}
	}
	require.Equal(t, 2, verified)
	dateCheckpoints(t, dir)
}
