//go:build servers

package sdktest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// otherWrites writes a script that sends each request of its input to the proxy, and prints each response on a line.
const otherWrites = `
cat >others.sh <<'END'
while read -r method target; do
  echo "$method $target $(curl -sS --path-as-is -X "$method" "$1/proxy/s3$target" -w ' %{http_code}' \
    -H "Authorization: AWS4-HMAC-SHA256 Credential=$COUNTERSIGN_KEY/20260101/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=00" | tr -d '\n')"
done
END
`

func TestUploadRunServer(t *testing.T) { //nolint:paralleltest // one server at a time
	s, port := newSite(t), freePort(t)
	server := "http://127.0.0.1:" + port
	launch(t, "moto_server", func() bool { return responds(t, server+"/moto-api/", http.StatusOK) }, "--host", "127.0.0.1", "--port", port)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " aws --endpoint-url " + server
	s.run(t, direct+" s3 mb s3://docs; mkdir -p site/img; for n in 1 2 3; do echo page $n >site/$n.html; done;"+
		"head -c 20000000 /dev/urandom >site/img/large.bin")

	const heading = "Uploads to S3 only"
	rule, runs, _ := strings.Cut(strings.NewReplacer("[platform]", "[bo]", "[ci]", "[bot]").Replace(runsExample(t, heading, "yaml")), "runs:\n")
	serve := func(hold string) {
		s.serve(t, install{recipe: "aws", server: server, hold: hold})
		text, err := os.ReadFile(s.config)
		require.NoError(t, err)
		s.restart(t, strings.Replace(string(text), "rules:\n", rule, 1)+"\nruns:\n"+runs)
	}
	serve("")
	setUp := "export PATH=" + filepath.Dir(s.server.Binary) + ":$PATH COUNTERSIGN_URL=https://" + publicHost + "\n"

	cards, _ := s.costs(t, 1, setUp+runsExample(t, heading, "sh"))
	require.Contains(t, cards[0].text, "operations s3:PutObject, s3:CompleteMultipartUpload")
	require.Contains(t, s.awaitRunEnd(t, cards[0]), "4 of 1,000 calls used")
	s.run(t, direct+" s3 sync s3://docs/site copy; diff -r site copy")

	// The bucket is empty, so the server would delete it.
	s.run(t, direct+" s3 rm --recursive s3://docs")
	serve("1s")
	requests := []string{
		"DELETE /docs", "DELETE /docs?x=1", "DELETE /docs/?x=1", "DELETE /docs//", "DELETE /docs/site/..?x=1", "DELETE /docs/site/a/../..?x=1",
		"PUT /docs?policy", "PUT /docs?policy=&x=1", "PUT /docs/site/a/../..?policy", "PUT /docs/site/a/../..", "DELETE /docs?policy&x=1",
		"DELETE /docs/site/1.html?x=1", "PUT /docs/site/1.html?acl", "PUT /docs/site/1.html?x=1", "PUT /docs/Site/1.html", "POST /docs?delete",
	}
	script := s.command(t, setUp+otherWrites+fmt.Sprintf("countersign run publish -- bash others.sh %s <<'END'\n%s\nEND", s.url, strings.Join(requests, "\n")))
	var output strings.Builder
	script.Stdout, script.Stderr = &output, t.Output()
	require.NoError(t, script.Start())
	run := s.nextCard(t)
	s.decideTicket(t, run.ticket, "approve", "fine")
	require.NoError(t, script.Wait())
	responses := strings.Split(strings.TrimSpace(output.String()), "\n")
	require.Len(t, responses, len(requests))
	for _, response := range responses {
		require.Contains(t, response, "still waiting")
	}
	require.Len(t, s.newPending(t), len(requests), "each request waits for a card of its own")
	require.Contains(t, s.awaitRunEnd(t, run), "0 of 1,000 calls used")
	s.run(t, direct+" s3api head-bucket --bucket docs")
	require.Contains(t, s.fail(t, direct+" s3api get-bucket-policy --bucket docs"), "NoSuchBucketPolicy")
}
