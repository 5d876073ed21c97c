package mcpclient

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"countersign/internal/egress"
	"countersign/internal/mcp/mcptool"
)

const (
	sessionHeader = "Mcp-Session-Id"
	// maxMessage bounds one message during a tool call. It is twice the largest max_response. maxListBytes bounds others.
	maxMessage = 16 << 20
	// minResumePause keeps a server from making this client poll in a tight loop.
	minResumePause = 100 * time.Millisecond
)

// request sends a JSON-RPC request once. read.reply is nil if the server's response to it did not arrive. r carries further
// headers and options. beforeSend may be nil; see [egress.Executor.Do].
func (s *session) request(ctx context.Context, up egress.Upstream, method string, params map[string]any, r egress.Request, beforeSend func(*http.Request) error) (got egress.Outcome, read readState) {
	if s.version == mcptool.Stateless {
		params["_meta"] = map[string]any{
			"io.modelcontextprotocol/protocolVersion": s.version, "io.modelcontextprotocol/clientInfo": clientInfo,
			"io.modelcontextprotocol/clientCapabilities": struct{}{},
		}
		r.Headers = append(r.Headers, egress.Header{Name: "Mcp-Method", Value: method})
	}
	id := s.lastID.Add(1)
	r.Method, r.Body = http.MethodPost, message{ID: strconv.AppendInt(nil, id, 10), Method: method, Params: mcptool.Encode(params)}.encode()
	reader := &responseReader{id: id, limit: maxListBytes, onRequest: func(m message) { s.tell(ctx, up, responseTo(m)) }}
	if method == "tools/call" {
		reader.limit = maxMessage
	}
	got = s.read(ctx, up, r, reader, beforeSend)
	if got.Success && s.version != mcptool.Stateless {
		s.resume(ctx, up, reader, up.Timeout-got.Duration)
	}
	return got, reader.result()
}

// read makes one exchange. It ends as soon as the reader has its response, because a server may keep the stream open.
func (s *session) read(ctx context.Context, up egress.Upstream, r egress.Request, reader *responseReader, beforeSend func(*http.Request) error) egress.Outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.Answer, r.Decode = reader.open(cancel), true
	got := s.do(ctx, up, r, beforeSend)
	if got.Stream != nil {
		_ = got.Stream.Wait() // a body that broke off may still have the whole response
		reader.finish()
	}
	return got
}

// resume continues a stream of events that ended before the response. That repeats nothing: it only reads.
func (s *session) resume(ctx context.Context, up egress.Upstream, reader *responseReader, left time.Duration) {
	state := reader.result()
	if !state.resumable() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	for ; state.resumable(); state = reader.result() {
		pause := time.NewTimer(max(state.retry, minResumePause))
		select {
		case <-ctx.Done():
			pause.Stop()
			return
		case <-pause.C:
		}
		r := egress.Request{Method: http.MethodGet, Headers: []egress.Header{{Name: "Last-Event-Id", Value: state.lastEvent}}}
		if got := s.read(ctx, up, r, reader, nil); !got.Success {
			return
		}
	}
}

// tell sends a notification or a response.
func (s *session) tell(ctx context.Context, up egress.Upstream, m message) {
	s.do(ctx, up, egress.Request{Method: http.MethodPost, Body: m.encode()}, nil)
}

// responseTo answers a ping, and refuses any other request of a server.
func responseTo(request message) message {
	if request.Method == "ping" {
		return message{ID: request.ID, Result: json.RawMessage(`{}`)}
	}
	return message{ID: request.ID, Error: json.RawMessage(`{"code":-32601,"message":"this client is a gateway and does not support the method"}`)}
}

// do adds the headers of the transport, and makes one exchange with the server's endpoint.
func (s *session) do(ctx context.Context, up egress.Upstream, r egress.Request, beforeSend func(*http.Request) error) egress.Outcome {
	add := func(name, value string) {
		if value != "" {
			r.Headers = append(r.Headers, egress.Header{Name: name, Value: value})
		}
	}
	add("Accept", "application/json, text/event-stream")
	add("Mcp-Protocol-Version", s.version)
	add(sessionHeader, s.id)
	if len(r.Body) > 0 {
		add("Content-Type", "application/json")
	}
	up.RequestHeaders, up.ResponseHeaders = nil, []string{"Content-Type", "Location", "Retry-After", sessionHeader}
	for _, h := range r.Headers {
		up.RequestHeaders = append(up.RequestHeaders, h.Name)
	}
	up.Paths, up.IdleTimeout, up.SuccessStatus = []string{"base_url"}, 0, nil
	endpoint := s.endpoint
	up.BaseURL, r.RawQuery, endpoint.RawQuery = &endpoint, s.endpoint.RawQuery, ""
	if strings.HasSuffix(endpoint.Path, "/") {
		r.Path = "/"
	}
	return s.executor.Do(ctx, up, r, beforeSend)
}

func headerValue(headers []egress.Header, name string) string {
	for _, h := range headers {
		if strings.EqualFold(h.Name, name) {
			return h.Value
		}
	}
	return ""
}
