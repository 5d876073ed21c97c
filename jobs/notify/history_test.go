package notify_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/briefing"
	"countersign/test/settle"
)

func TestE2ECardOfDeniedCallSaysSoAndStaysOutOfBatches(t *testing.T) {
	t.Parallel()
	s := newBatchStation(t)
	s.send()
	ids := s.submitMany("#approvals", 3)
	settle.Wait(s.tb, s.url)
	s.deny(ids[0])
	again := s.submit("#approvals").ID
	settle.Wait(s.tb, s.url)
	card, err := json.Marshal(s.cardOf(again))
	require.NoError(t, err)
	require.Contains(t, string(card), "The same call was denied by ")
	require.Contains(t, string(card), "The same call is still waiting on 2 other tickets")
}

func TestE2EOpenCardLearnsThatTheSameCallWaitsAndWasDenied(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send()
	older := s.submit("#approvals").ID
	settle.Wait(s.tb, s.url)
	newer := s.submit("#approvals").ID
	settle.Wait(s.tb, s.url)
	card, err := json.Marshal(s.cardOf(older))
	require.NoError(t, err)
	require.Contains(t, string(card), "The same call is still waiting on 1 other ticket")
	s.deny(newer)
	settle.Wait(s.tb, s.url)
	card, err = json.Marshal(s.cardOf(older))
	require.NoError(t, err)
	require.Contains(t, string(card), "The same call was denied by ana")
}

func TestE2ECardsFollowTheDuplicateOfAnotherCaller(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send()
	text := func(id string) string {
		settle.Wait(s.tb, s.url)
		card, err := json.Marshal(s.cardOf(id))
		require.NoError(t, err)
		return string(card)
	}
	older := s.submit("#approvals").ID
	require.NotContains(t, text(older), briefing.DuplicateWaitsLine)
	newer := s.submitAs("forms", "#approvals").ID
	require.Contains(t, text(newer), briefing.DuplicateWaitsLine)
	require.NotContains(t, text(newer), older)
	require.Contains(t, text(older), briefing.DuplicateWaitsLine)
	s.deny(older)
	require.NotContains(t, text(newer), briefing.DuplicateWaitsLine)
}
