package webapi_test

import (
	"context"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"

	"countersign/internal/slack/webapi"
)

func TestSocketReadsARetiringConnectionUntilItIsIdle(t *testing.T) {
	t.Parallel()
	w := startSocketServer(t)
	begun, release := make(chan struct{}), make(chan struct{})
	s, _ := socketTo(t, w.url, func(_ context.Context, e webapi.Envelope) webapi.Ack {
		if e.ID == "slow" {
			close(begun)
			<-release
		}
		return webapi.Ack{Done: true}
	}, one)
	running(t, s)
	defer close(release)
	old := w.accept()
	old.send(`{"envelope_id":"slow","type":"interactive","payload":{}}`)
	soon(t, "the first click", begun)
	old.send(`{"type":"disconnect","reason":"warning"}`)
	next := w.accept()
	next.send(`{"envelope_id":"new","type":"interactive","payload":{}}`)
	soon(t, "the new connection works", next.got)
	old.send(`{"envelope_id":"late","type":"interactive","payload":{}}`)
	require.JSONEq(t, `{"envelope_id":"late"}`, string(soon(t, "the late click is acknowledged", old.got)))
}

func TestSocketHandlesAClickThatCrossesItsCloseFrame(t *testing.T) {
	t.Parallel()
	w := startSocketServer(t)
	w.onClose = func(conn *websocket.Conn) {
		_ = conn.WriteMessage(websocket.TextMessage, []byte(`{"envelope_id":"crossing","type":"interactive","payload":{}}`))
	}
	handled := make(chan string, 1)
	s, _ := socketTo(t, w.url, func(_ context.Context, e webapi.Envelope) webapi.Ack {
		handled <- e.ID
		return webapi.Ack{Done: true}
	}, one)
	stop := running(t, s)
	w.accept()
	until(t, "the connection is open", func() bool { return s.Open() == 1 })
	require.NoError(t, stop())
	require.Len(t, handled, 1)
}

func TestSocketLogsTheConnectionLimitAndConnectsWhenThereIsRoom(t *testing.T) {
	t.Parallel()
	emu, api := socketMode(t)
	others, othersLog := socketTo(t, api, acked, func(c *webapi.SocketConfig) { c.Connections = 10 })
	stopOthers := running(t, others)
	until(t, "ten connections", func() bool { return emu.Sockets() == 10 && others.Open() == 10 })
	require.Contains(t, othersLog.String(), "limit of 10")

	s, log := socketTo(t, api, acked, one)
	running(t, s)
	until(t, "a failed attempt", func() bool { return strings.Contains(log.String(), "failures=") })
	require.Contains(t, log.String(), "limit of 10")
	require.NoError(t, stopOthers())
	until(t, "it connects", func() bool { return s.Open() == 1 })
}
