package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/test/manual"
)

const makeAuthority = `
key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
openssl req -x509 $key -subj /CN=ca -keyout ca.key -out tsa-ca.pem
openssl req -x509 $key -subj /CN=tsa -keyout tsa.key -out tsa.pem -CA tsa-ca.pem -CAkey ca.key \
  -addext basicConstraints=CA:false -addext extendedKeyUsage=critical,timeStamping
printf '%s\n' '[tsa]' serial=serial signer_cert=tsa.pem signer_key=tsa.key signer_digest=sha256 default_policy=1.2.3 digests=sha256 >tsa.cnf
`

// dateCheckpoints runs the recipe for a timestamp in a folder with the files of an audit. OpenSSL is the authority.
func dateCheckpoints(t *testing.T, dir string) {
	t.Helper()
	var address string
	shell := func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script) //nolint:gosec // our own page
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "TSA="+address, "no_proxy=*")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	authority := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query, _ := io.ReadAll(r.Body)
		assert.NoError(t, os.WriteFile(filepath.Join(dir, "received.tsq"), query, 0o600))
		out, err := shell("openssl ts -reply -config tsa.cnf -section tsa -queryfile received.tsq -out sent.tsr")
		assert.NoError(t, err, out)
		http.ServeFile(w, r, filepath.Join(dir, "sent.tsr"))
	}))
	address = "http://" + authority.Listener.Addr().String()
	authority.Start()
	t.Cleanup(authority.Close)

	blocks := manual.Blocks(t, "reference/verification.md", "timestamp")
	require.Len(t, blocks, 2)
	check, verify, _ := strings.Cut(blocks[1].Code, "countersign ")
	out, err := shell(makeAuthority + blocks[0].Code + check)
	require.NoError(t, err, out)
	require.Regexp(t, "(?s)Verification: OK.*Time stamp: ", out)

	words := strings.Fields(verify)
	for i, w := range words {
		if strings.Contains(w, ".") {
			words[i] = filepath.Join(dir, w)
		}
	}
	require.Contains(t, command(t, nil, words...).stdout.String(), "kept elsewhere")

	out, err = shell("echo >>dated.txt\n" + check)
	require.Error(t, err, out)
}
