package sdktest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// fromInit starts a gate with the folder that init writes for an upstream named api. The upstream gets the host localhost, and
// does not hold requests, as if the approver were slow. edit may change the configuration further.
func fromInit(t *testing.T, g *gate, preset, url string, edit func(string) string) {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), g.server.Binary, "init", "--dir", dir, "--preset", preset, "--upstream", "api="+url, "--listen", g.server.Addr) //nolint:gosec // our binary
	cmd.Env = []string{"API_TOKEN=" + upstreamSecret, "PATH=" + os.Getenv("PATH"), "HOME=" + dir}
	out, _ := cmd.CombinedOutput() // its last step checks the embedded Postgres, which is not used here
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name)) //nolint:gosec // the test's directory
		require.NoError(t, err, "%s", out)
		return strings.TrimSpace(string(text))
	}
	g.key, g.approverKey, g.config = read("keys/caller.key"), read("keys/approver.key"), filepath.Join(dir, "countersign.yaml")
	g.server.Args = []string{"serve", "--config", g.config}
	g.server.Env = []string{"DATABASE_URL=" + g.database, "API_TOKEN=" + upstreamSecret}
	g.restart(t, edit(strings.Replace(read("countersign.yaml"), "    retry_on:", "    hosts: [localhost]\n    hold: 0s\n    retry_on:", 1)))
}

func unchanged(text string) string { return text }

// withReads turns on the rule for reads that init writes as a comment for an unknown API, for every path.
func withReads(text string) string {
	return regexp.MustCompile(`(?m)^  # - name: "read"\n(  #   .*\n)+`).ReplaceAllStringFunc(text, strings.NewReplacer("  # - ", "  - ", "  #   ", "    ", " path: /example,", "").Replace)
}

// node runs a script, and returns what it prints.
func (g *gate) node(t *testing.T, script string) string {
	t.Helper()
	out, err := nodeCommand(t, g.key, script).Output()
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}

// pending returns the tickets that wait for approval.
func (g *gate) pending(t *testing.T) []ticket {
	t.Helper()
	var list struct{ Items []ticket }
	g.asApprover(t, http.MethodGet, "/v1/tickets?state=pending", nil, &list)
	return list.Items
}

// inRun runs a command in the starter run, which it approves, and returns the command's output.
func (g *gate) inRun(t *testing.T, command *exec.Cmd) string {
	t.Helper()
	command.Args = append([]string{"countersign", "run", "script", "--server", g.url, "--", command.Path}, command.Args[1:]...)
	command.Path = g.server.Binary
	var out bytes.Buffer
	command.Stdout, command.Stderr = &out, t.Output()
	before := len(g.pending(t))
	require.NoError(t, command.Start())
	dbtest.Eventually(t, "the run has a card", func() bool { return len(g.pending(t)) > before })
	for _, open := range g.pending(t) {
		if !strings.HasPrefix(open.Path, "/v") { // the calls' paths start with a version
			g.decideTicket(t, open.ID, "approve", "fine")
		}
	}
	require.NoError(t, command.Wait(), "%s", &out)
	return strings.TrimSpace(out.String())
}

// withStarterRun removes the comment signs of init's run.
func withStarterRun(text string) string {
	return regexp.MustCompile(`(?m)^# (runs:|  - )`).ReplaceAllString(text, "$1")
}

func TestE2EStarterRunFinishesAStripeJobWithOneCard(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	fromInit(t, g, "stripe", g.upstream.URL, withStarterRun)
	job := sdkRecipe(t, g, "stripe") + `try {
  const customer = (await stripe.customers.create({ name: "Acme" })).id;
  await stripe.invoiceItems.create({ customer, amount: 1200, currency: "eur" });
  console.log((await stripe.invoices.create({ customer })).id);
} catch (e) { console.log(e.message); }`
	require.Contains(t, g.node(t, job), "countersign run script -- COMMAND")
	require.Empty(t, g.upstream.receivedFor(""))

	require.Equal(t, upstreamID, g.inRun(t, nodeCommand(t, g.key, job)))
	var targets []string
	for _, r := range g.upstream.receivedFor("") {
		targets = append(targets, r.target)
	}
	require.Equal(t, []string{"/v1/customers", "/v1/invoiceitems", "/v1/invoices"}, targets)
	require.Empty(t, g.pending(t), "the run has replaced the first card, and no call got another")
}

func TestE2EHerokuClientGetsEveryPage(t *testing.T) {
	t.Parallel()
	heroku := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := `[{"name":"c"},{"name":"d"}]`
		if !strings.Contains(r.Header.Get("Range"), "]b") {
			page = `[{"name":"a"},{"name":"b"}]`
			w.Header().Set("Next-Range", "id ]b..; max=2")
			w.WriteHeader(http.StatusPartialContent)
		}
		_, _ = io.WriteString(w, page)
	}))
	t.Cleanup(heroku.Close)
	g := newGate(t)
	fromInit(t, g, "generic", heroku.URL, withReads)
	out := g.node(t, fmt.Sprintf(`import Heroku from "heroku-client";
const heroku = new Heroku({ host: "http://localhost:%s", token: process.env.COUNTERSIGN_KEY });
console.log((await heroku.get("/apps")).map((app) => app.name).join());
await heroku.delete("/apps/a").catch((e) => console.log(e.body.message));`, g.port))
	require.Regexp(t, "^a,b,c,d\nCountersign: still waiting for approval", out)
}

func TestE2ERepeatedOpenAIUploadHasOneCard(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	fromInit(t, g, "openai", g.upstream.URL+"/v1", unchanged)
	// The SDK's boundary is a random number in base 36, so its length varies.
	upload := func(random float64) (r result) {
		script := strings.Replace(sdkRecipe(t, g, "openai"), "/proxy/openai", "/proxy/api", 1) + fmt.Sprintf(`Math.random = () => %v;
const file = (await import("node:fs")).createReadStream("package.json");
console.log(JSON.stringify(await openai.files.create({ file, purpose: "batch" }).then((f) => ({ value: f.id }), (e) => ({ error: e.message }))));`, random)
		require.NoError(t, json.Unmarshal([]byte(g.node(t, script)), &r))
		return r
	}
	require.Contains(t, upload(0.5).Error, "still waiting")
	require.Contains(t, upload(0.123456789).Error, "still waiting")
	g.decide(t, "/files", "approve", "fine")
	require.Equal(t, result{Value: upstreamID}, upload(0.25))
	sent := g.upstream.receivedFor("/v1/files")
	require.Len(t, sent, 1)
	require.Equal(t, "multipart/form-data; boundary=openai-i", sent[0].header.Get("Content-Type"), "the approved request is the first")
	require.Contains(t, sent[0].body, "countersign-sdk-tests")
}
