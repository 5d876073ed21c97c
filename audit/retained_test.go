package audit_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

func TestRetentionMustBeSignedAndCoversOnlyEarlierEntries(t *testing.T) {
	t.Parallel()
	const all = `{"entries":[[-5,99]]}`
	retention := func(data string) audit.BundleEvent { return opening("audit", "audit.retained", data, signer) }
	for name, c := range map[string]struct {
		event   audit.BundleEvent // entry 3 of five; the events of the others are gone
		then    func(*evidence)
		missing []int64
	}{
		"all":                 {retention(all), nil, []int64{4}},
		"one":                 {retention(`{"entries":[[1,1]]}`), nil, []int64{0, 2, 4}},
		"ranges that overlap": {retention(`{"entries":[[0,1],[1,2]]}`), nil, []int64{4}},
		"half readable":       {retention(`{"entries":[[0,2]],"tickets":"x"}`), nil, []int64{0, 1, 2, 4}},
		"in another stream":   {opening("config", "audit.retained", all, signer), nil, []int64{0, 1, 2, 4}},
		"of another type":     {opening("audit", "audit.noted", all, signer), nil, []int64{0, 1, 2, 4}},
		"unsigned":            {opening("audit", "audit.retained", all, nil), nil, []int64{0, 1, 2, 4}},
		"not in the log yet":  {retention(all), func(e *evidence) { e.events[0].Index, e.leaves = nil, e.leaves[:4]; e.log() }, nil},
		"forged, and acknowledged": {opening("audit", "audit.retained", all, thief), func(e *evidence) {
			e.acknowledged = []audit.BundleAcknowledged{acknowledge(t, e.events[0], signer)}
		}, []int64{0, 1, 2, 4}},
	} {
		e := evidenceOf()
		e.leaves = make([]audit.Hash, 3)
		e.log(c.event)
		e.leaves = append(e.leaves, audit.Hash{})
		if c.then != nil {
			c.then(e)
		}
		var want findings
		for _, i := range c.missing {
			want = append(want, fmt.Sprintf("event_missing @%d%s", i, eventGone))
		}
		r := e.verify(t)
		require.Equal(t, want, findingsOf(r), name)
		require.EqualValues(t, 4-len(c.missing), r.Retained, name)
	}
}

func TestRetentionPartsCountTicketsOnce(t *testing.T) {
	t.Parallel()
	ranges := make([][2]int64, 10_001)
	ranges[10_000] = [2]int64{7, 8}
	of := func(tickets int64, entries [][2]int64) audit.Retained {
		return audit.Retained{Until: at, FirstKept: "tkt_1", Tickets: tickets, Entries: entries}
	}
	require.Equal(t, []audit.Retained{of(3, nil)}, of(3, nil).Parts())
	require.Len(t, of(3, ranges[:10_000]).Parts(), 1)
	require.Equal(t, []audit.Retained{of(3, ranges[:10_000]), of(0, ranges[10_000:])}, of(3, ranges).Parts())
}
