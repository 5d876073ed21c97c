package directory_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/webapi"
	"countersign/slack/emulator"
)

func TestE2ERequesterLookupsKeepToSlacksLimits(t *testing.T) {
	t.Parallel()
	w := setup(t)
	s := w.source()
	lookUp := func(who string) error {
		_, err := s.WithRequester(t.Context(), s.Policy(), who)
		return err
	}
	const byAddress = "users.lookupByEmail"
	require.NoError(t, lookUp("unknown@example.com"))
	require.NoError(t, lookUp("Unknown@example.com"))
	require.Equal(t, 1, w.called(byAddress), "an unknown address is remembered")

	w.emu.AddFault(emulator.Fault{Method: byAddress, Kind: emulator.RateLimited, RetryAfter: 20})
	for _, who := range []string{"a@example.com", "b@example.com"} {
		var failure *webapi.Error
		require.ErrorAs(t, lookUp(who), &failure)
		require.Greater(t, failure.RetryAfter, 10*time.Second)
	}
	require.Equal(t, 2, w.called(byAddress), "Retry-After pauses every lookup")
	w.age()
	require.NoError(t, lookUp("b@example.com"))

	for n := range 80 {
		_ = lookUp(fmt.Sprint("U0NO", n))
	}
	require.Less(t, w.called("users.info"), 60, "the rest of the limit is left to the clicks")
}
