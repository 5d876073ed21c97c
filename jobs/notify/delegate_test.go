package notify_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/policy"
	"countersign/test/settle"
)

func TestE2ENewDelegateIsToldOfAWaitingTicket(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	start := func(config string) (stop func()) {
		var err error
		s.config, err = policy.Parse("station.yaml", []byte(config), stationSecrets)
		require.NoError(t, err)
		s.planner = newPlanner(t, s.store, s.config)
		_, stop = s.send()
		return stop
	}
	config := strings.Replace(stationConfig, "[ana, bo, chen]", "[ana, bo]", 1)
	stop := start(config)
	inChannel, direct := s.submit("#approvals").ID, s.submit("").ID
	settle.Wait(s.tb, s.url)
	stop()

	start(strings.Replace(config, "slack: U0ANA}", `slack: U0ANA, away: {until: "2999-01-01T00:00:00Z", delegate: chen}}`, 1))
	for _, id := range []string{inChannel, direct} {
		s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.Reassess(s.config.Directory(), now)
		})
	}
	settle.Wait(s.tb, s.url)

	messages, err := json.Marshal(s.channel("approvals"))
	require.NoError(t, err)
	require.Contains(t, string(messages), "chen decides for ana. @chen, please decide")
	cards, err := dbtest.Cards(t.Context(), s.store, direct)
	require.NoError(t, err)
	posted := make(map[string]bool)
	for _, card := range cards {
		posted[card.SlackUser] = card.TS != ""
	}
	require.True(t, posted["U0CHEN"], "the delegate has a card")
}
