package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestE2EWhatHappenedIsSearchedAndFollowed(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	r := o.run(t, "bot", "submit", "billing", "POST", "/a", "--json", "--why", "=1+1 \x1b[2J")
	require.Equal(t, 0, r.code, r.stderr)
	first, _ := document(t, r.stdout.String())["id"].(string)

	following := launch(t, o.as("dora"), "audit", "tail", "--ticket", first)
	require.Eventually(t, func() bool { return strings.Contains(following.stdout.String(), "submitted the call") }, commandLimit, 10*time.Millisecond)
	r = o.run(t, "bo", "deny", first, "--comment", "no \x1b[31m", "--yes", "--digest", o.digest(t, first))
	require.Equal(t, 0, r.code, r.stderr)
	require.Eventually(t, func() bool { return strings.Contains(following.stdout.String(), "denied") }, commandLimit, 10*time.Millisecond)
	following.stop()
	require.Equal(t, 0, following.end(t, commandLimit), following.stderr)
	require.NotContains(t, following.stdout.String(), "\x1b", "nothing that a terminal would obey")
	require.Equal(t, 1, strings.Count(following.stdout.String(), "submitted the call"), "each event once")

	r = o.run(t, "dora", "audit", "query", "--ticket", first, "--type", "ticket.created")
	require.Equal(t, 0, r.code, r.stderr)
	require.Len(t, r.stdout.lines(), 3, "a title, a row, and the end")
	require.Contains(t, r.stdout.String(), first)
	r = o.run(t, "dora", "audit", "query", "--since", "1h", "--state", "denied", "--json")
	require.Equal(t, 0, r.code, r.stderr)
	require.Equal(t, first, document(t, r.stdout.lines()[0])["stream"])
	r = o.run(t, "dora", "audit", "query", "--ticket", first, "--csv")
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stdout.String(), `"'=1+1 `, "a spreadsheet does not calculate it")

	o.run(t, "bot", "audit", "query").requireRefused(t, exitNotAllowed)
	o.run(t, "dora", "audit", "query", "--csv", "--json").requireRefused(t, exitUsage, "--csv")
	o.run(t, "dora", "audit", "query", "--since", "soon").requireRefused(t, exitUsage, "--since")
	o.run(t, "dora", "audit", "query", "--since", "2026-03-02", "--until", "2026-03-02").requireRefused(t, exitUsage, "start of that day")
}
