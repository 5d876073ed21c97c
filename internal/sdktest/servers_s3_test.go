//go:build servers

package sdktest_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

const s3AccessKey = "AKIACOUNTERSIGNTEST"

// startSeaweedFS starts an S3 server with one identity, so it checks every signature.
func startSeaweedFS(t *testing.T) (address string) {
	t.Helper()
	identities := fmt.Appendf(nil, `{"identities": [{"name": "gate", "actions": ["Admin", "Read", "Write", "List", "Tagging"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, s3AccessKey, upstreamSecret)
	port, dir := freePort(t), t.TempDir()
	args := []string{
		"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=" + dir + "/filer.sock",
		"-s3", "-s3.config=" + writeFile(t, "s3.json", identities), "-s3.port=" + port, "-s3.port.iceberg=0", "-s3.localSocket=" + dir + "/s3.sock",
	}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		args = append(args, "-"+flag+"="+freePort(t))
	}
	address = "http://127.0.0.1:" + port
	launch(t, "weed", func() bool { return responds(t, address+"/docs", http.StatusForbidden) }, args...)
	return address
}

// s3Writer puts an object whose content is its key.
type s3Writer struct{ *sdk }

func (s s3Writer) write(t *testing.T, name string) func() string {
	t.Helper()
	s.start(t, "put", name)
	return func() string { return s.wait(t).Error }
}

func (s s3Writer) exists(t *testing.T, name string) bool {
	t.Helper()
	r := s.call(t, "read", name)
	if r.Status == http.StatusNotFound {
		return false
	}
	require.Equal(t, result{Value: name}, r)
	return true
}

var awkwardKeys = []string{
	"a b.txt", "a+b", "a=b&c=d", "a;b", "a|b", "a//b", "100%", "50% off", "what?#", "(1)'*!", "a@b,c:$", "~^`{}[]<>\"", "größe/日本語/🙂", "a..b/.c",
}

func TestS3Server(t *testing.T) { //nolint:paralleltest // the subtests share one client
	g := newGate(t)
	g.upstream = newRelay(t, startSeaweedFS(t), nil)
	g.upstream.Start()
	g.server.Env = append(g.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	g.serveRecipe(t, "aws", "s3", "hold: 1m")
	s3 := s3Writer{startSDK(t, g, "aws", g.key)}
	s3.start(t, "createBucket", "docs")
	g.decide(t, "/docs", "approve", "fine")
	require.Empty(t, s3.wait(t).Error)

	runHeld(t, g, s3)
	t.Run("ServerChecksSignatures", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		requireRaised(t, s3.call(t, "put", "allowed-tampered"), http.StatusForbidden, "signature")
	})
	t.Run("AwkwardKeys", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		for _, key := range awkwardKeys {
			key = "allowed/" + key
			require.Empty(t, s3.write(t, key)(), key)
			require.True(t, s3.exists(t, key), key)
			require.Equal(t, result{Value: fmt.Sprint(len(key))}, s3.call(t, "head", key), key)
			require.Empty(t, s3.call(t, "remove", key).Error, key)
			require.False(t, s3.exists(t, key), key)
		}
	})
	for _, call := range []string{"list", "copy", "compressed", "multipart", "streamAndRead"} { //nolint:paralleltest // the subtests share one bucket
		t.Run(call, func(t *testing.T) {
			require.Equal(t, result{Value: "same"}, s3.call(t, call, "allowed "+call+" a+b&ü"))
		})
	}

	g.serveRecipe(t, "aws", "s3", "hold: 1s")
	runApprovedLater(t, g, s3)
}
