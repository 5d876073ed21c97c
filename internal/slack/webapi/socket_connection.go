package webapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"countersign/internal/deadline"
	"countersign/internal/text/boundedjson"
)

const (
	// greetingFor bounds the wait for Slack's hello, and writeFor bounds one write.
	greetingFor = 10 * time.Second
	writeFor    = 5 * time.Second
	// idleFor is how long a retiring connection must carry no envelope before it is closed.
	idleFor = 100 * time.Millisecond
	// closeFor bounds the wait for Slack's close frame.
	closeFor = 2 * time.Second
	// maxAppConnections is Slack's limit for one app, over all processes.
	maxAppConnections = 10
)

const connectionLimitAdvice = "Each worker process uses 2, and one more while it replaces one. " +
	"Run at most 4 worker processes, or use slack.mode: http"

var errTooManyConnections = fmt.Errorf("the app is at Slack's limit of %d Socket Mode connections. %s", maxAppConnections, connectionLimitAdvice)

// connection is one connection.
type connection struct {
	s       *Socket
	conn    *websocket.Conn
	since   time.Time
	hello   chan struct{} // closed after Slack's hello
	tired   chan struct{} // closed when the connection should be replaced
	over    chan struct{} // closed when the reader ends; err says why
	err     error
	tire    func()
	leaving sync.Once

	appConnections int // the count from hello

	life     time.Duration // the lifetime from hello; zero: not given, negative: no hello yet
	writing  sync.Mutex
	handling sync.WaitGroup
	received atomic.Int64 // envelopes read
	finished atomic.Int64 // envelopes handled
}

func newConnection(s *Socket, conn *websocket.Conn) *connection {
	l := &connection{s: s, conn: conn, since: s.c.Now(), hello: make(chan struct{}), tired: make(chan struct{}), over: make(chan struct{}), life: -1}
	l.tire = sync.OnceFunc(func() { close(l.tired) })
	conn.SetReadLimit(maxEnvelope)
	answer := conn.PingHandler()
	conn.SetPingHandler(func(data string) error {
		l.alive()
		return answer(data)
	})
	conn.SetPongHandler(func(string) error {
		l.alive()
		return nil
	})
	l.alive()
	return l
}

// alive extends the read deadline.
func (l *connection) alive() { _ = l.conn.SetReadDeadline(l.s.c.Now().Add(l.s.c.SilentFor)) }

// frame is any message from Slack.
type frame struct {
	Envelope
	Reason string `json:"reason"`
	// Connections is how many the app has open, in a hello.
	Connections int `json:"num_connections"`
	Debug       struct {
		Seconds int64 `json:"approximate_connection_time"`
	} `json:"debug_info"`
}

// read handles frames until the connection ends.
func (l *connection) read(ctx context.Context) {
	defer func() {
		if l.life >= 0 {
			l.s.open.Add(-1)
		}
		l.s.countEnded()
		close(l.over) // after the count, so that Open is current for waiters
	}()
	for {
		_, raw, err := l.conn.ReadMessage()
		if err != nil {
			l.err = fmt.Errorf("read from slack's socket: %w", err)
			return
		}
		l.alive()
		var f frame
		if err := boundedjson.Unmarshal(raw, &f); err != nil {
			l.s.c.Logger.WarnContext(ctx, "cannot parse a frame from Slack", slog.Int("bytes", len(raw)))
			continue
		}
		if l.err = l.take(ctx, f); l.err != nil {
			return
		}
	}
}

func (l *connection) take(ctx context.Context, f frame) error {
	switch f.Type {
	case "hello":
		if f.Connections >= maxAppConnections {
			l.s.c.Logger.WarnContext(ctx, "Slack will refuse further connections", slog.Any("reason", errTooManyConnections))
		}
		l.greet(f)
	case "disconnect":
		if f.Reason == "link_disabled" {
			return ErrSocketOff
		}
		if f.Reason == "too_many_websockets" {
			return errTooManyConnections
		}
		l.tire()
	default:
		if f.ID != "" {
			l.handle(ctx, f.Envelope)
		}
	}
	return nil
}

func (l *connection) greet(f frame) {
	if l.life >= 0 {
		return // ignore a second hello
	}
	l.life = time.Duration(min(max(f.Debug.Seconds, 0), 7*24*3600)) * time.Second
	l.appConnections = f.Connections
	close(l.hello)
	l.s.open.Add(1)
}

// greeted waits for hello.
func (l *connection) greeted(ctx context.Context) error {
	timer := time.NewTimer(greetingFor)
	defer timer.Stop()
	select {
	case <-l.hello:
		return nil
	case <-l.over:
		return l.err
	case <-timer.C:
		return errors.New("slack's socket did not say hello")
	case <-ctx.Done():
		return fmt.Errorf("wait for slack's hello: %w", ctx.Err())
	}
}

// wait returns when the connection should be replaced. The error is nil if it still works.
func (l *connection) wait(ctx context.Context) error {
	var end <-chan time.Time
	if l.life > 0 {
		timer := time.NewTimer(l.life / 10 * 9) // Slack's lifetime is approximate
		defer timer.Stop()
		end = timer.C
	}
	select {
	case <-l.over:
		return l.err
	case <-l.tired:
	case <-end:
	case <-ctx.Done():
	}
	return nil
}

// steady reports whether the connection has lasted for a while.
func (l *connection) steady() bool { return l.s.c.Now().Sub(l.since) >= steadyAfter }

// ping keeps the connection alive and detects a dead one.
func (l *connection) ping() {
	tick := time.NewTicker(l.s.c.PingEvery)
	defer tick.Stop()
	for {
		select {
		case <-l.over:
			return
		case <-tick.C:
		}
		switch err := l.conn.WriteControl(websocket.PingMessage, nil, l.s.c.Now().Add(deadline.Of(writeFor))); {
		case errors.Is(err, websocket.ErrCloseSent): // retire is still reading
			return
		case err != nil:
			_ = l.conn.Close() // the reader reports it
			return
		}
	}
}

// handle runs the handler in its own goroutine. At the concurrency limit it blocks the reader.
func (l *connection) handle(ctx context.Context, e Envelope) {
	l.received.Add(1)
	l.s.places <- struct{}{}
	l.handling.Go(func() {
		defer l.finished.Add(1)
		defer func() { <-l.s.places }()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.s.c.HandleFor)
		defer cancel()
		ack := l.s.handled(ctx, e)
		if !ack.Done {
			return
		}
		if err := l.acknowledge(ctx, e, ack); err != nil {
			l.s.c.Logger.WarnContext(ctx, "cannot acknowledge a request that was handled; Slack may show the user a warning",
				slog.String("envelope_id", e.ID), slog.Any("error", err))
		}
	})
}

// handled calls the handler. After a panic, the envelope is not acknowledged.
func (s *Socket) handled(ctx context.Context, e Envelope) (ack Ack) {
	defer func() {
		if p := recover(); p != nil {
			s.c.Logger.ErrorContext(ctx, "handling an envelope panicked", slog.String("envelope_id", e.ID), slog.Any("panic", p),
				slog.String("stack", string(debug.Stack())))
			ack = Ack{}
		}
	}()
	return s.c.Handle(ctx, e)
}

// FitsAck reports whether an acknowledgement can carry a payload from [json.Marshal].
func FitsAck(payload []byte) bool {
	const envelope = 200 // its id and its keys
	return len(payload)+envelope < maxAck
}

func (l *connection) acknowledge(ctx context.Context, e Envelope, ack Ack) error {
	body := map[string]any{"envelope_id": e.ID}
	if len(ack.Payload) > 0 && e.AcceptsResponse {
		body["payload"] = json.RawMessage(ack.Payload)
	}
	raw, err := json.Marshal(body)
	if err != nil || len(raw) >= maxAck {
		l.s.c.Logger.ErrorContext(ctx, "dropped the payload of a Slack acknowledgement", slog.String("envelope_id", e.ID),
			slog.Int("bytes", len(ack.Payload)), slog.Any("error", err))
		raw = marshal(map[string]any{"envelope_id": e.ID})
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	if err := l.conn.SetWriteDeadline(l.s.c.Now().Add(deadline.Of(writeFor))); err != nil {
		return err
	}
	return l.conn.WriteMessage(websocket.TextMessage, raw)
}

// retire drains the connection and closes it. Slack never redelivers a click, so the reader runs
// until Slack's own close frame. An envelope that crosses our close frame is still handled, but
// cannot be acknowledged. retire does nothing on a nil link.
func (l *connection) retire() {
	if l == nil {
		return
	}
	l.leaving.Do(func() {
		l.drain()
		bye := websocket.FormatCloseMessage(websocket.CloseNormalClosure, "")
		if l.conn.WriteControl(websocket.CloseMessage, bye, l.s.c.Now().Add(time.Second)) == nil {
			l.waitOver(closeFor)
		}
		<-l.stopReading()
		l.handling.Wait()
		_ = l.conn.Close()
	})
}

// drain waits until every envelope is handled and none has arrived for idleFor. It gives up after
// HandleFor.
func (l *connection) drain() {
	for range l.s.c.HandleFor/idleFor + 1 {
		before := l.received.Load()
		if l.waitOver(idleFor) {
			l.handling.Wait()
			return
		}
		if l.finished.Load() == before && l.received.Load() == before {
			return
		}
	}
}

// waitOver reports whether the reader ends within d.
func (l *connection) waitOver(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-l.over:
		return true
	case <-timer.C:
		return false
	}
}

// stopReading ends the reader by expiring its deadline. It repeats that, because an arriving
// frame extends the deadline.
func (l *connection) stopReading() <-chan struct{} {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		_ = l.conn.SetReadDeadline(time.Unix(1, 0))
		select {
		case <-l.over:
			return l.over
		case <-tick.C:
		}
	}
}
