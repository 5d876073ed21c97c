package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/stretchr/testify/require"

	"countersign/db"
	"countersign/policy"
)

// TestSubmitsOfOneCallerStandInLineAndTheRestIsRefusedAtOnce whatever others do.
func TestSubmitsOfOneCallerStandInLineAndTheRestIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCrowds()
		for range submitsAtOnce {
			require.True(t, c.enter(t.Context(), "eager"))
		}
		came := make(chan bool, submitsInLine)
		for range submitsInLine {
			go func() { came <- c.enter(t.Context(), "eager") }()
		}
		synctest.Wait()
		began := time.Now() //nolint:forbidigo // of the bubble
		require.False(t, c.enter(t.Context(), "eager"), "there is no room in the line")
		require.True(t, c.enter(t.Context(), "calm"))
		require.Zero(t, time.Since(began)) //nolint:forbidigo // of the bubble
		c.leave("eager")
		synctest.Wait()
		require.Len(t, came, 1, "one place was handed on")
		require.True(t, <-came)
		time.Sleep(lineFor) //nolint:forbidigo // of the bubble
		synctest.Wait()
		require.Len(t, came, submitsInLine-1)
		for range submitsInLine - 1 {
			require.False(t, <-came, "who waited for too long is refused")
		}
		for range submitsAtOnce {
			c.leave("eager")
		}
		c.leave("calm")
		require.Empty(t, c.callers, "nothing is kept of those who are gone")
	})
}

func TestAClientThatGoesAwayLeavesTheLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCrowds()
		for range submitsAtOnce {
			require.True(t, c.enter(t.Context(), "eager"))
		}
		ctx, leave := context.WithCancel(t.Context())
		gone := make(chan bool)
		go func() { gone <- c.enter(ctx, "eager") }()
		synctest.Wait()
		leave()
		require.False(t, <-gone)
		require.Empty(t, c.callers["eager"].line)
	})
}

// TestACallerWithoutRoomIsHeardAFewAtATime until it has had room for a while: what it is refused costs others next to nothing.
func TestACallerWithoutRoomIsHeardAFewAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCrowds()
		for range submitsAtOnce {
			require.True(t, c.enter(t.Context(), "full"))
		}
		gone, leave := context.WithCancel(t.Context())
		for range fullInLine {
			go c.enter(gone, "full")
		}
		synctest.Wait()
		c.heard("full", false)
		require.False(t, c.enter(t.Context(), "full"), "there is no room in the line")
		for range submitsAtOnce - fullAtOnce {
			c.leave("full")
		}
		synctest.Wait()
		require.Len(t, c.callers["full"].line, fullInLine, "no place is handed on")
		c.leave("full")
		synctest.Wait()
		require.Len(t, c.callers["full"].line, fullInLine-1)
		leave()
		synctest.Wait()
		for range fullUntil {
			require.False(t, c.enter(gone, "full"))
			c.heard("full", true)
		}
		require.True(t, c.enter(t.Context(), "full"), "it is as others are")
	})
}

// Who is refused for another reason has room.
func TestOnlyWhoHasTooManyOpenTicketsIsFull(t *testing.T) {
	t.Parallel()
	s := &Server{crowds: newCrowds()}
	x := &exchange{caller: policy.Caller{Name: "bot"}}
	require.True(t, s.crowds.enter(t.Context(), x.who()))
	ctx := context.WithValue(t.Context(), exchangeKey{}, x)
	for _, err := range []error{nil, db.ErrKeyInProgress, fmt.Errorf("submit: %w", &db.QuotaError{Open: 3})} {
		c := echo.New().NewContext(httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil), httptest.NewRecorder())
		require.ErrorIs(t, s.crowded(func(echo.Context) error { return err })(c), err)
		var over *db.QuotaError
		require.Equal(t, errors.As(err, &over), s.crowds.callers[x.who()].full > 0, err)
	}
}
