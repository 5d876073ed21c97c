package tickets

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACountIsReliedUponTheLongerTheMoreItTook(t *testing.T) {
	t.Parallel()
	const quota = 100 * ticketsPerExtraPeriod
	for open, want := range map[int]int{0: 1, 50 * ticketsPerExtraPeriod: 51, quota: 1} {
		q, rounds := newQuotas(), 0
		for q.storeCount(callerSubmits{caller: "bot", quota: quota}, open, 0); len(q.callers) > 0; rounds++ {
			q.expire(true)
		}
		require.Equal(t, want, rounds, "%d unfinished", open)
	}
}
