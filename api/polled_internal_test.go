package api

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestWhatIsKeptOfPolledTicketsIsBoundedAndOfUseWhenTheyAreTooMany(t *testing.T) {
	t.Parallel()
	const room, tickets = 1000, 1200
	var c polled
	config, p := &policy.Config{}, &rendering{facts: make([]byte, polledBytes/room-renderingBytes)}
	found := 0
	for i := range 2 * tickets {
		if id := strconv.Itoa(i % tickets); c.find(id, config) != nil {
			found++
		} else {
			c.keep(id, config, p)
		}
	}
	require.Len(t, c.byID, room)
	require.Greater(t, found, tickets/2, "in the second round")
}
