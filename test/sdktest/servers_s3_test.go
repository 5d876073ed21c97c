//go:build servers

package sdktest_test

import (
	"fmt"
	"net/http"
	"strings"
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
	"10%3A30", "a%2Fb", "wait…",
}

func TestS3Server(t *testing.T) { //nolint:paralleltest // the subtests share one server
	s, server := newSite(t), startSeaweedFS(t)
	s.upstream = newRelay(t, server, nil)
	s.upstream.Start()
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " AWS_SECRET_ACCESS_KEY=" + upstreamSecret + " aws --endpoint-url " + server
	s.run(t, direct+" s3 mb s3://docs; head -c 20000000 /dev/urandom >large.bin; head -c 2000000 large.bin >medium.bin; echo text >small.txt")
	in := install{recipe: "aws", server: s.upstream.URL}

	s.with(t, "LargeUploadCostsOneCard", in, func(t *testing.T) {
		cards, _ := s.costs(t, 1, "aws s3 cp --no-progress large.bin s3://docs/large.bin")
		require.Contains(t, cards[0].text, "large.bin")
		s.costs(t, 0, "aws s3 cp --no-progress s3://docs/large.bin copy.bin; cmp large.bin copy.bin")
	})
	s.with(t, "OversizedUploadGetsTheReasonThroughNginx", in, func(t *testing.T) {
		require.Contains(t, s.fail(t, "aws s3api put-object --bucket docs --key whole --body large.bin"), "over the limit of 16777216 bytes")
	})
	s.with(t, "MetadataMayLookLikeACredential", in, func(t *testing.T) {
		s.costs(t, 1, "aws s3 cp small.txt 's3://docs/10%3A30.txt' --metadata cache-key=k7")
		require.Contains(t, s.run(t, "aws s3api head-object --bucket docs --key '10%3A30.txt'"), "k7")
	})
	s.forEachLateApproval(t, "RemoveRestoreRemove", in, func(t *testing.T, late string) {
		object := "s3://docs/" + late
		exists := func() bool { return strings.Contains(s.run(t, direct+" s3 ls s3://docs/"), late) }
		s.run(t, direct+" s3 cp small.txt "+object)
		s.approvedLate(t, late, "aws s3 rm "+object)
		require.False(t, exists())
		s.approvedLate(t, late, "aws s3 cp small.txt "+object)
		require.True(t, exists())
		s.approvedLate(t, late, "aws s3 rm "+object)
		require.False(t, exists())
	})
	guarded := in
	guarded.rules = []string{"{name: downloads, match: {path: '/docs/guarded/{key}'}, stages: " + stages + "}"}
	s.forEachLateApproval(t, "LargeDownloadApprovedLate", guarded, func(t *testing.T, late string) {
		s.run(t, direct+" s3 cp medium.bin s3://docs/guarded/"+late)
		download := "aws s3api get-object --bucket docs --key guarded/" + late + " " + late + ".bin"
		s.approvedLate(t, late, download)
		if late == "on_repeat" {
			s.run(t, "cmp medium.bin on_repeat.bin")
			return
		}
		require.Contains(t, s.fail(t, download), "still waiting", "a read that was sent is asked for again")
	})

	in.rules = []string{allowedByName}
	s.with(t, "JavaScript", in, func(t *testing.T) {
		s3 := s3Writer{startSDK(t, s.gate, "aws", s.key)}
		runHeld(t, s.gate, s3)
		checkS3Features(t, s3)
		in.hold = "1s"
		s.serve(t, in)
		runApprovedLater(t, s.gate, s3)
	})
}

func checkS3Features(t *testing.T, s3 s3Writer) {
	t.Helper()
	t.Run("ServerChecksSignatures", func(t *testing.T) {
		requireRaised(t, s3.call(t, "put", "allowed-tampered"), http.StatusForbidden, "signature")
	})
	t.Run("AwkwardKeys", func(t *testing.T) {
		for _, key := range awkwardKeys {
			key = "allowed/" + key
			require.Empty(t, s3.write(t, key)(), key)
			require.True(t, s3.exists(t, key), key)
			require.Equal(t, result{Value: fmt.Sprint(len(key))}, s3.call(t, "head", key), key)
			require.Empty(t, s3.call(t, "remove", key).Error, key)
			require.False(t, s3.exists(t, key), key)
		}
	})
	for _, call := range []string{"list", "copy", "compressed", "multipart", "streamAndRead"} {
		t.Run(call, func(t *testing.T) {
			require.Equal(t, result{Value: "same"}, s3.call(t, call, "allowed "+call+" a+b&ü"))
		})
	}
}
