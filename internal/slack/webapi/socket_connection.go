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
	c := &connection{s: s, conn: conn, since: s.c.Now(), hello: make(chan struct{}), tired: make(chan struct{}), over: make(chan struct{}), life: -1}
	c.tire = sync.OnceFunc(func() { close(c.tired) })
	conn.SetReadLimit(maxEnvelope)
	answer := conn.PingHandler()
	conn.SetPingHandler(func(data string) error {
		c.alive()
		return answer(data)
	})
	conn.SetPongHandler(func(string) error {
		c.alive()
		return nil
	})
	c.alive()
	return c
}

// alive extends the read deadline.
func (c *connection) alive() { _ = c.conn.SetReadDeadline(c.s.c.Now().Add(c.s.c.SilentFor)) }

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
func (c *connection) read(ctx context.Context) {
	defer func() {
		if c.life >= 0 {
			c.s.open.Add(-1)
		}
		c.s.countEnded()
		close(c.over) // after the count, so that Open is current for waiters
	}()
	for {
		_, raw, err := c.conn.ReadMessage()
		if err != nil {
			c.err = fmt.Errorf("read from slack's socket: %w", err)
			return
		}
		c.alive()
		var f frame
		if err := boundedjson.Unmarshal(raw, &f); err != nil {
			c.s.c.Logger.WarnContext(ctx, "cannot parse a frame from Slack", slog.Int("bytes", len(raw)))
			continue
		}
		if c.err = c.take(ctx, f); c.err != nil {
			return
		}
	}
}

func (c *connection) take(ctx context.Context, f frame) error {
	switch f.Type {
	case "hello":
		if f.Connections >= maxAppConnections {
			c.s.c.Logger.WarnContext(ctx, "Slack will refuse further connections", slog.Any("reason", errTooManyConnections))
		}
		c.greet(f)
	case "disconnect":
		if f.Reason == "link_disabled" {
			return ErrSocketOff
		}
		if f.Reason == "too_many_websockets" {
			return errTooManyConnections
		}
		c.tire()
	default:
		if f.ID != "" {
			c.handle(ctx, f.Envelope)
		}
	}
	return nil
}

func (c *connection) greet(f frame) {
	if c.life >= 0 {
		return // ignore a second hello
	}
	c.life = time.Duration(min(max(f.Debug.Seconds, 0), 7*24*3600)) * time.Second
	c.appConnections = f.Connections
	close(c.hello)
	c.s.open.Add(1)
}

// greeted waits for hello.
func (c *connection) greeted(ctx context.Context) error {
	timer := time.NewTimer(greetingFor)
	defer timer.Stop()
	select {
	case <-c.hello:
		return nil
	case <-c.over:
		return c.err
	case <-timer.C:
		return errors.New("slack's socket did not say hello")
	case <-ctx.Done():
		return fmt.Errorf("wait for slack's hello: %w", ctx.Err())
	}
}

// wait returns when the connection should be replaced. The error is nil if it still works.
func (c *connection) wait(ctx context.Context) error {
	var end <-chan time.Time
	if c.life > 0 {
		timer := time.NewTimer(c.life / 10 * 9) // Slack's lifetime is approximate
		defer timer.Stop()
		end = timer.C
	}
	select {
	case <-c.over:
		return c.err
	case <-c.tired:
	case <-end:
	case <-ctx.Done():
	}
	return nil
}

// steady reports whether the connection has lasted for a while.
func (c *connection) steady() bool { return c.s.c.Now().Sub(c.since) >= steadyAfter }

// ping keeps the connection alive and detects a dead one.
func (c *connection) ping() {
	tick := time.NewTicker(c.s.c.PingEvery)
	defer tick.Stop()
	for {
		select {
		case <-c.over:
			return
		case <-tick.C:
		}
		switch err := c.conn.WriteControl(websocket.PingMessage, nil, c.s.c.Now().Add(deadline.Of(writeFor))); {
		case errors.Is(err, websocket.ErrCloseSent): // retire is still reading
			return
		case err != nil:
			_ = c.conn.Close() // the reader reports it
			return
		}
	}
}

// handle runs the handler in its own goroutine. At the concurrency limit it blocks the reader.
func (c *connection) handle(ctx context.Context, e Envelope) {
	c.received.Add(1)
	c.s.places <- struct{}{}
	c.handling.Go(func() {
		defer c.finished.Add(1)
		defer func() { <-c.s.places }()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.s.c.HandleFor)
		defer cancel()
		ack := c.s.handled(ctx, e)
		if !ack.Done {
			return
		}
		if err := c.acknowledge(ctx, e, ack); err != nil {
			c.s.c.Logger.WarnContext(ctx, "cannot acknowledge a request that was handled; Slack may show the user a warning",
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

func (c *connection) acknowledge(ctx context.Context, e Envelope, ack Ack) error {
	body := map[string]any{"envelope_id": e.ID}
	if len(ack.Payload) > 0 && e.AcceptsResponse {
		body["payload"] = json.RawMessage(ack.Payload)
	}
	raw, err := json.Marshal(body)
	if err != nil || len(raw) >= maxAck {
		c.s.c.Logger.ErrorContext(ctx, "dropped the payload of a Slack acknowledgement", slog.String("envelope_id", e.ID),
			slog.Int("bytes", len(ack.Payload)), slog.Any("error", err))
		raw = marshal(map[string]any{"envelope_id": e.ID})
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.conn.SetWriteDeadline(c.s.c.Now().Add(deadline.Of(writeFor))); err != nil {
		return err
	}
	return c.conn.WriteMessage(websocket.TextMessage, raw)
}

// retire drains the connection and closes it. Slack never redelivers a click, so the reader runs
// until Slack's own close frame. An envelope that crosses our close frame is still handled, but
// cannot be acknowledged. retire does nothing on a nil link.
func (c *connection) retire() {
	if c == nil {
		return
	}
	c.leaving.Do(func() {
		c.drain()
		bye := websocket.FormatCloseMessage(websocket.CloseNormalClosure, "")
		if c.conn.WriteControl(websocket.CloseMessage, bye, c.s.c.Now().Add(time.Second)) == nil {
			c.waitOver(closeFor)
		}
		<-c.stopReading()
		c.handling.Wait()
		_ = c.conn.Close()
	})
}

// drain waits until every envelope is handled and none has arrived for idleFor. It gives up after
// HandleFor.
func (c *connection) drain() {
	for range c.s.c.HandleFor/idleFor + 1 {
		before := c.received.Load()
		if c.waitOver(idleFor) {
			c.handling.Wait()
			return
		}
		if c.finished.Load() == before && c.received.Load() == before {
			return
		}
	}
}

// waitOver reports whether the reader ends within d.
func (c *connection) waitOver(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-c.over:
		return true
	case <-timer.C:
		return false
	}
}

// stopReading ends the reader by expiring its deadline. It repeats that, because an arriving
// frame extends the deadline.
func (c *connection) stopReading() <-chan struct{} {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		_ = c.conn.SetReadDeadline(time.Unix(1, 0))
		select {
		case <-c.over:
			return c.over
		case <-tick.C:
		}
	}
}
