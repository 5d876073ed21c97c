package emulator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"countersign/internal/deadline"
)

const (
	// maxSockets is how many connections an app may have at once.
	maxSockets = 10
	// maxAckBytes is the size from which an acknowledgement on a socket is silently dropped.
	maxAckBytes = 20_000
	ticketLife  = 30 * time.Second
	// pingEvery is real time, as the connection is real.
	pingEvery = 5 * time.Second
	// warningLead is how long before closing a connection Slack warns of it.
	warningLead = 10 * time.Second
	// connectionLife is the connection time that hello announces, in seconds.
	connectionLife = 18_060
)

// socket is one web socket of the app.
type socket struct {
	number  int
	conn    *websocket.Conn
	writing sync.Mutex
	gone    chan struct{} // closed with the connection
}

// envelopeAck is what came back for an envelope.
type envelopeAck struct {
	Envelope string          `json:"envelope_id"`
	Payload  json.RawMessage `json:"payload"`
}

// Why a connection ends, for [Server.Disconnect].
const (
	DisconnectWarning  = "warning"           // it closes 10 s later, on the workspace's clock
	DisconnectRefresh  = "refresh_requested" // it closes at once, and the app opens another
	DisconnectDisabled = "link_disabled"     // Socket Mode was turned off in the app's settings
	tooManySockets     = "too_many_websockets"
)

// openConnection is apps.connections.open. Its URL works once, for a short time. While Socket Mode is off, it adds a
// warning, and the connection gets no requests.
func openConnection(c *call) (object, error) {
	for ticket, until := range c.tickets {
		if c.now.After(until) {
			delete(c.tickets, ticket)
		}
	}
	ticket := strings.ToLower(c.nextID("") + c.nextID(""))
	c.tickets[ticket] = c.now.Add(ticketLife)
	out := object{"url": "ws" + strings.TrimPrefix(c.baseURL, "http") + "/link/?ticket=" + ticket + "&app_id=" + c.cfg.AppID}
	if !c.socketMode {
		out["response_metadata"] = object{"messages": []string{"[WARN] Socket Mode is not turned on."}}
	}
	return out, nil
}

// takeTicket uses up a connection ticket.
func (s *Server) takeTicket(ticket string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, ok := s.tickets[ticket]
	delete(s.tickets, ticket)
	return ok && !s.now().After(until)
}

// serveSocket serves a connection until it closes.
func (s *Server) serveSocket(w http.ResponseWriter, r *http.Request) {
	if !s.takeTicket(r.URL.Query().Get("ticket")) {
		http.Error(w, "the ticket is not valid", http.StatusUnauthorized)
		return
	}
	upgrader := websocket.Upgrader{}
	conn, err := upgrader.Upgrade(wholeFrames{w}, r, nil)
	if err != nil {
		return // Upgrade has written the response
	}
	conn.SetReadLimit(maxBody)
	k := &socket{conn: conn, gone: make(chan struct{})}
	defer s.leave(k)
	go k.ping(s.done)
	if !s.join(k) {
		_ = k.speak(s.goodbye(tooManySockets))
		k.hangUp()
	} else if k.speak(s.hello()) != nil {
		return
	}
	s.listen(k)
}

func (s *Server) join(k *socket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sockets) >= maxSockets {
		return false
	}
	s.opened++
	k.number = s.opened
	s.sockets = append(s.sockets, k)
	s.touch()
	return true
}

// retire stops counting and using a socket. It precedes each close, so that an app which has seen the close never
// finds the socket still counted.
func (s *Server) retire(k *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sockets = slices.DeleteFunc(s.sockets, func(o *socket) bool { return o == k })
	s.touch()
}

func (s *Server) leave(k *socket) {
	s.retire(k)
	close(k.gone)
	_ = k.conn.Close()
}

func (s *Server) hello() object {
	s.mu.Lock()
	defer s.mu.Unlock()
	return object{
		"type": "hello", "num_connections": len(s.sockets), "connection_info": object{"app_id": s.cfg.AppID},
		"debug_info": object{"host": "applink-emulator", "build_number": 1, "approximate_connection_time": connectionLife},
	}
}

func (s *Server) goodbye(reason string) object {
	return object{"type": "disconnect", "reason": reason, "debug_info": object{"host": "applink-emulator"}}
}

// speak writes one frame.
func (k *socket) speak(frame object) error {
	k.writing.Lock()
	defer k.writing.Unlock()
	_ = k.conn.SetWriteDeadline(wallClock().Add(deadline.Of(pingEvery))) // it never fails
	return k.conn.WriteMessage(websocket.TextMessage, []byte(encode(frame)))
}

// hangUp starts the closing handshake. The connection ends with the app's reply, or when that is overdue.
func (k *socket) hangUp() {
	until := wallClock().Add(deadline.Of(pingEvery))
	_ = k.conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), until)
	_ = k.conn.NetConn().SetReadDeadline(until)
}

// ping sends pings, because apps close a silent connection. It closes the connection when the server stops.
func (k *socket) ping(stopped <-chan struct{}) {
	defer func() { _ = k.conn.Close() }()
	t := time.NewTicker(pingEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-k.gone:
			return
		case <-stopped:
			return
		}
		if k.conn.WriteControl(websocket.PingMessage, nil, wallClock().Add(deadline.Of(pingEvery))) != nil {
			return
		}
	}
}

// listen passes acknowledgements to their waiters until the connection ends.
func (s *Server) listen(k *socket) {
	for {
		_, raw, err := k.conn.ReadMessage()
		if err != nil {
			return
		}
		var a envelopeAck
		if json.Unmarshal(raw, &a) != nil || len(a.Payload) >= s.ackLimit() {
			continue
		}
		s.mu.Lock()
		waiting := s.envelopes[a.Envelope]
		delete(s.envelopes, a.Envelope)
		s.mu.Unlock()
		if waiting != nil {
			waiting <- a
		}
	}
}

func (s *Server) ackLimit() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.limits.AckBytes, maxAckBytes)
}

var (
	errNoSocket     = errors.New("no web socket is connected")
	errSocketClosed = errors.New("the web socket closed before the app acknowledged")
)

// viaSocket sends a request to one connection. Slack redelivers only events: a click or command
// that is not acknowledged is lost, and the person sees a warning.
func (s *Server) viaSocket(ctx context.Context, p appRequest) ack {
	begun := wallClock()
	a := s.tryOnSockets(ctx, p, s.newEnvelope())
	a.took = wallClock().Sub(begun)
	return a
}

func (s *Server) newEnvelope() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.digest("envelope")
	return fmt.Sprintf("%x-%x-%x-%x-%x", d[:4], d[4:6], d[6:8], d[8:10], d[10:16])
}

func (s *Server) tryOnSockets(ctx context.Context, p appRequest, id string) ack {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.AckTimeout)
	defer cancel()
	for {
		k := s.pick(p.avoid)
		if k == nil {
			return ack{err: errNoSocket, socket: p.avoid}
		}
		a, lost := s.exchangeOn(ctx, k, p, id)
		if !lost {
			return a
		}
		if p.class != ForEvents {
			return ack{err: errSocketClosed, socket: k}
		}
		p.avoid, p.retry, p.reason = k, p.retry+1, "connection_lost"
	}
}

// pick chooses a connection, and avoids the given one if there is another.
func (s *Server) pick(not *socket) *socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(s.sockets), func(k *socket) bool { return k == not })
	if len(others) == 0 {
		others = s.sockets
	}
	if len(others) == 0 {
		return nil
	}
	s.turn++
	return others[s.turn%len(others)]
}

// exchangeOn sends an envelope through one connection; lost says that it closed first.
func (s *Server) exchangeOn(ctx context.Context, k *socket, p appRequest, id string) (a ack, lost bool) {
	answer := make(chan envelopeAck, 1)
	s.expect(id, answer)
	defer s.expect(id, nil)
	frame := object{"envelope_id": id, "type": p.envelope, "accepts_response_payload": p.answers, "payload": json.RawMessage(p.payload)}
	if p.class == ForEvents {
		frame["retry_attempt"], frame["retry_reason"] = p.retry, p.reason
	}
	begun := wallClock()
	defer func() {
		s.remember(Delivery{
			Kind: p.kind, Transport: "socket", Body: encode(frame), Envelope: id, Connection: k.number, Retry: p.retry,
			Status: a.status, AckMS: wallClock().Sub(begun).Milliseconds(),
		})
	}()
	if err := k.speak(frame); err != nil {
		return ack{}, ctx.Err() == nil
	}
	select {
	case got := <-answer:
		return s.acknowledged(got, p, k), false
	case <-k.gone:
		return ack{}, true
	case <-ctx.Done():
		a := s.ackFailure(ctx.Err())
		a.socket = k
		return a, false
	}
}

// expect sets the waiter for an envelope's acknowledgement. nil removes it.
func (s *Server) expect(id string, answer chan envelopeAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if answer == nil {
		delete(s.envelopes, id)
		return
	}
	s.envelopes[id] = answer
}

// acknowledged converts an envelope's acknowledgement to the HTTP form.
func (s *Server) acknowledged(got envelopeAck, p appRequest, k *socket) ack {
	a := ack{status: http.StatusOK, socket: k}
	if p.answers && len(got.Payload) > 0 && string(got.Payload) != "null" && string(got.Payload) != "{}" {
		a.contentType, a.body = "application/json", got.Payload
	}
	return a
}

// Sockets returns how many web sockets the app has open.
func (s *Server) Sockets() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sockets)
}

// SetSocketMode turns Socket Mode on or off. While it is on, nothing is sent to the URLs. Turning it off closes the
// sockets.
func (s *Server) SetSocketMode(on bool) {
	s.mu.Lock()
	s.socketMode = on
	s.touch()
	s.mu.Unlock()
	if !on {
		s.Disconnect(DisconnectDisabled)
	}
}

// Disconnect sends a disconnect message with the reason on every socket, and closes it. DisconnectDisabled also turns
// Socket Mode off.
func (s *Server) Disconnect(reason string) {
	s.mu.Lock()
	if reason == DisconnectDisabled {
		s.socketMode = false
	}
	all := slices.Clone(s.sockets)
	due := s.now()
	s.mu.Unlock()
	if reason == DisconnectWarning {
		due = due.Add(warningLead)
	}
	for _, k := range all {
		s.dismiss(k, reason, due)
	}
}

func (s *Server) dismiss(k *socket, reason string, due time.Time) {
	_ = k.speak(s.goodbye(reason))
	go func() {
		if s.clock.until(due, s.done) {
			s.retire(k)
			k.hangUp()
		}
	}()
}

// CutSockets drops every connection without a close frame, as a failing network does.
func (s *Server) CutSockets() {
	s.mu.Lock()
	all := slices.Clone(s.sockets)
	s.mu.Unlock()
	for _, k := range all {
		s.retire(k)
		_ = k.conn.Close()
	}
}

// SendEnvelope sends an arbitrary frame to one connection. If it has an envelope_id, SendEnvelope waits for the
// acknowledgement and returns its payload. Otherwise it returns nil at once.
func (s *Server) SendEnvelope(ctx context.Context, frame map[string]any) (json.RawMessage, error) {
	k := s.pick(nil)
	if k == nil {
		return nil, errNoSocket
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.AckTimeout)
	defer cancel()
	id, _ := frame["envelope_id"].(string)
	answer := make(chan envelopeAck, 1)
	if id != "" {
		s.expect(id, answer)
		defer s.expect(id, nil)
	}
	if err := k.speak(frame); err != nil || id == "" {
		return nil, err
	}
	select {
	case got := <-answer:
		return got.Payload, nil
	case <-k.gone:
		return nil, errNoSocket
	case <-ctx.Done():
		return nil, s.ackFailure(ctx.Err()).err
	}
}
