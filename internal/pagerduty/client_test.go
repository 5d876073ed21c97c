package pagerduty_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/pagerduty"
	"countersign/internal/pagerduty/pagerdutytest"
)

func realNow() time.Time { return time.Now() } //nolint:forbidigo // the test server answers by the real clock

func client(url string, now *time.Time) *pagerduty.Client {
	return &pagerduty.Client{APIURL: url, Token: pagerdutytest.Token, HTTP: http.DefaultClient, Now: func() time.Time { return *now }}
}

func TestOnCallReadsAllPagesOfOneSchedule(t *testing.T) {
	t.Parallel()
	server := pagerdutytest.New(t)
	server.SetOnCall("P1", "chen@example.com", "ana@example.com", "bo@example.com")
	server.SetOnCall("P2", "dev@example.com")
	c := client(server.URL, new(realNow()))

	got, err := c.OnCall(t.Context(), "P1")
	require.NoError(t, err)
	require.Equal(t, []string{"ana@example.com", "bo@example.com", "chen@example.com"}, got)
	require.Equal(t, 6, server.Requests(), "three pages and three users")

	got, err = c.OnCall(t.Context(), "PEMPTY")
	require.NoError(t, err)
	require.Empty(t, got)

	c.Token = "wrong"
	_, err = c.OnCall(t.Context(), "P1")
	require.ErrorContains(t, err, "refused the token")
}

func TestOnCallWaitsForTheRateLimitToReset(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{"after a 429": http.StatusTooManyRequests, "when no requests remain": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, now := pagerdutytest.New(t), realNow()
			c := client(server.URL, &now)
			server.Respond(status, http.Header{"Ratelimit-Remaining": {"0"}, "Ratelimit-Reset": {"30"}})
			_, err := c.OnCall(t.Context(), "P1")
			require.Equal(t, status != 0, err != nil)
			server.Respond(0, nil)

			now = now.Add(29 * time.Second)
			_, err = c.OnCall(t.Context(), "P1")
			require.ErrorIs(t, err, pagerduty.ErrRateLimited)
			require.Equal(t, 1, server.Requests())

			now = now.Add(time.Second)
			_, err = c.OnCall(t.Context(), "P1")
			require.NoError(t, err)
		})
	}
}

func TestOnCallResponses(t *testing.T) {
	t.Parallel()
	const entry = `{"user":{"id":"PA","email":"ana@example.com"},"schedule":{"id":"P1"}}`
	for name, c := range map[string]struct {
		body, err string
		want      []string
	}{
		"included users need no lookup": {body: `{"oncalls":[` + entry + `]}`, want: []string{"ana@example.com"}},
		"entry without a schedule":      {body: `{"oncalls":[{"user":{"id":"PA","email":"ana@example.com"},"schedule":null}]}`},
		"no list":                       {body: `{}`, err: "no list"},
		"not JSON":                      {body: `<html>`, err: "read PagerDuty's response"},
		"endless pages":                 {body: `{"more":true,"oncalls":[` + entry + `]}`, err: "more than 20 pages"},
		"user without an address":       {body: `{"oncalls":[{"user":{"id":"PA"},"schedule":{"id":"P1"}}]}`, err: "no e-mail address"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.body) }))
			t.Cleanup(server.Close)
			got, err := client(server.URL, new(realNow())).OnCall(t.Context(), "P1")
			require.Equal(t, c.want, got)
			if c.err == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.err)
			}
		})
	}
}
