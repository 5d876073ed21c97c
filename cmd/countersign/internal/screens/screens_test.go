package screens

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

func TestE2EScreensAgreeWithTheRecord(t *testing.T) {
	t.Parallel()
	playHistories(t, number(t, "ACCOUNTS", os.Getenv("ACCOUNTS"), strconv.Itoa(4*len(endings)))) // make test-screens plays more
}

func number(t *testing.T, name, value, otherwise string) int {
	t.Helper()
	n, err := strconv.Atoi(cmp.Or(value, otherwise))
	require.NoError(t, err, name)
	return n
}

// playHistories plays histories in one service. The teams play at the same time, so their reloads and Slack faults also
// hit each other's tickets.
func playHistories(t *testing.T, count int) {
	t.Helper()
	seed := number(t, "SEED", os.Getenv("SEED"), "1")
	w := newWorld(t)
	var playing sync.WaitGroup
	for first, team := range w.teams {
		playing.Go(func() {
			for n := first; n < count && !t.Failed(); n += len(w.teams) {
				t.Run(fmt.Sprint("history ", n), func(t *testing.T) {
					random := rand.New(rand.NewPCG(uint64(seed), uint64(n))) //nolint:gosec // histories must be repeatable
					newHistory(t, w, team, n, random).play()
				})
			}
		})
	}
	playing.Wait()
	for _, step := range slices.Sorted(maps.Keys(w.steps)) {
		t.Logf("%5d × %s", w.steps[step], step)
	}
}
