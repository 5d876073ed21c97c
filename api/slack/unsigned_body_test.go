package slack_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/slack"
)

// unread is a body that records whether it was read.
type unread struct{ asked bool }

func (u *unread) Read([]byte) (int, error) {
	u.asked = true
	return 0, io.EOF
}

// Anyone can send a megabyte here, on any number of connections.
func TestUnsignedBodyIsNotRead(t *testing.T) {
	t.Parallel()
	o := setup(t)
	stamp := func(d time.Duration) string { return strconv.FormatInt(o.clock.now().Add(d).Unix(), 10) }
	signature := "v0=" + strings.Repeat("0", 64)
	for name, header := range map[string]http.Header{
		"no headers":      {},
		"no signature":    {"X-Slack-Request-Timestamp": {stamp(0)}},
		"no timestamp":    {"X-Slack-Signature": {signature}},
		"two signatures":  {"X-Slack-Signature": {signature, signature}, "X-Slack-Request-Timestamp": {stamp(0)}},
		"long past":       {"X-Slack-Signature": {signature}, "X-Slack-Request-Timestamp": {stamp(-time.Hour)}},
		"from the future": {"X-Slack-Signature": {signature}, "X-Slack-Request-Timestamp": {stamp(time.Hour)}},
	} {
		body := &unread{}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, slack.PathInteractions, body)
		r.Header = header
		w := httptest.NewRecorder()
		o.handler.ServeHTTP(w, r)
		require.Equal(t, http.StatusUnauthorized, w.Code, name)
		require.False(t, body.asked, name)
	}
}

// Slack has given up by then, so a client that is still sending only occupies memory.
func TestSlowBodyTimesOut(t *testing.T) {
	t.Parallel()
	o := setup(t, func(c *slack.Config) { c.Budget = 50 * time.Millisecond })
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(o.url, "http://"))
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // the rest is never sent
	_, err = io.WriteString(conn, "POST "+slack.PathInteractions+" HTTP/1.1\r\nHost: here\r\nConnection: close\r\nContent-Length: 1000000\r\n"+
		"X-Slack-Signature: v0="+strings.Repeat("0", 64)+"\r\nX-Slack-Request-Timestamp: "+strconv.FormatInt(o.clock.now().Unix(), 10)+"\r\n\r\npayload=")
	require.NoError(t, err)
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(30*time.Second))) //nolint:forbidigo // a bound for the test
	answer, err := io.ReadAll(conn)
	require.NoError(t, err, "it is answered although it never ends")
	require.Contains(t, string(answer), "HTTP/1.1 400 ")
}
