package cli

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestE2ECommandCleansUpWithinTheApprovedTime(t *testing.T) {
	t.Parallel()
	g := newRunGate(t)
	p := spawn(t, g.env, "run", "brief", "--", "sh", "-c",
		`trap 'echo "$COUNTERSIGN_KEY terminated"; read -r line; exit 0' TERM; while :; do sleep 1; done`)
	id := waitsForApproval(t, p.running)
	card := g.message(t, id, false, "Up to 100 calls")
	g.await(t, id, "ticket.notified", 1)
	g.approve(t, "U02BO", card)
	g.approve(t, "U02CHEN", card)
	key := strings.Fields(prints(t, p.running, p.stdout, "terminated"))[0]
	cleanUp := func() *running {
		r := launch(t, map[string]string{"COUNTERSIGN_URL": g.base, "COUNTERSIGN_KEY": key}, "submit", "billing", "POST", "/refunds", "-d", "1", "--wait")
		r.end(t, startLimit)
		return r
	}
	r := cleanUp()
	require.Zero(t, r.code, r.stderr)
	_, err := io.WriteString(p.stdin, "done\n")
	require.NoError(t, err)
	require.Equal(t, exitEnded, p.end(t, startLimit), p.stderr)
	require.Contains(t, p.stderr.String(), "max_duration")
	g.state(t, id, "failed")
	require.Contains(t, cleanUp().stderr.String(), "the run has ended (it reached its time limit, max_duration)")
}

func TestTimeLeftBoundsAWrongClock(t *testing.T) {
	t.Parallel()
	for byClock, want := range map[time.Duration]time.Duration{-time.Hour: 55 * time.Second, 58 * time.Second: 58 * time.Second, time.Hour: time.Minute} {
		require.Equal(t, want, timeLeft(time.Minute, 5*time.Second, byClock))
	}
}
