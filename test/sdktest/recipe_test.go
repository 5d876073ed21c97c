package sdktest_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// recipe returns the first code block of a language below a heading of docs/reference/clients.md.
func recipe(t *testing.T, heading, language string) string {
	t.Helper()
	return recipeIn(t, "clients.md", heading, language)
}

// recipeIn is recipe for any page of the reference.
func recipeIn(t *testing.T, name, heading, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/" + name) //nolint:gosec // a page of ours
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	_, block, found := strings.Cut(section, "```"+language+"\n")
	require.True(t, found, "%s has no %s block for %s", name, language, heading)
	block, _, _ = strings.Cut(block, "```")
	return block
}

// result is what an SDK returned or raised.
type result struct {
	Value, Error string
	Status       int
}

// sdk is a Node.js process with the client of one recipe. It makes one call at a time.
type sdk struct {
	in  io.Writer
	out *bufio.Reader
}

var clientName = regexp.MustCompile(`const (\w+) =`)

// sdkRecipe returns the JavaScript of a recipe, with the gate's address.
func sdkRecipe(t *testing.T, g *gate, preset string) string {
	t.Helper()
	return strings.NewReplacer(
		"https://countersign.example.com", g.url,
		`host: "stripe.countersign.example.com"`, `host: "localhost", protocol: "http", port: `+g.port,
	).Replace(recipe(t, preset, "js"))
}

func nodeCommand(t *testing.T, key, script string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "node", "--no-warnings", "--input-type=module", "--eval", script) //nolint:gosec // our own page
	cmd.Dir, cmd.Env, cmd.Stderr = "../../scripts/sdks", []string{"COUNTERSIGN_KEY=" + key}, t.Output()
	return cmd
}

func startSDK(t *testing.T, g *gate, preset, key string) *sdk {
	t.Helper()
	script := sdkRecipe(t, g, preset)
	script += fmt.Sprintf("await (await import('./driver.js')).serve(%q, %s);", preset, clientName.FindStringSubmatch(script)[1])
	cmd := nodeCommand(t, key, script)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start(), "run scripts/ensure-sdks first")
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	return &sdk{in: in, out: bufio.NewReader(out)}
}

// start begins a call of scripts/sdks/driver.js.
func (s *sdk) start(t *testing.T, call, name string) {
	t.Helper()
	require.NoError(t, json.NewEncoder(s.in).Encode(map[string]string{"call": call, "name": name}))
}

// wait returns the result of the call that was started.
func (s *sdk) wait(t *testing.T) (r result) {
	t.Helper()
	line, err := s.out.ReadBytes('\n')
	require.NoError(t, err, "node has exited; run scripts/ensure-sdks first")
	require.NoError(t, json.Unmarshal(line, &r), "%s", line)
	return r
}

func (s *sdk) call(t *testing.T, call, name string) result {
	t.Helper()
	s.start(t, call, name)
	return s.wait(t)
}
