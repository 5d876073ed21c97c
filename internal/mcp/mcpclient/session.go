package mcpclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"countersign/internal/deadline"
	"countersign/internal/egress"
	"countersign/internal/mcp/mcptool"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/boundedjson"
)

const (
	// sessionVersion is the last revision with a handshake.
	sessionVersion = "2025-11-25"
	// probeTimeout is the first wait for server/discover, which some older servers never answer.
	probeTimeout = 3 * time.Second
	maxRedirects = 3

	// Limits of a list of tools.
	maxPages     = 50
	maxTools     = 10_000
	maxListBytes = 4 << 20
)

var (
	sessionVersions = []string{sessionVersion, "2025-06-18", "2025-03-26", "2024-11-05", "2024-10-07"}
	clientInfo      = map[string]string{"name": "countersign", "version": "1"}
)

// session is what a server and this client have agreed on.
type session struct {
	executor     *egress.Executor
	endpoint     url.URL // the base URL, with the path to which the handshake was redirected
	version      string  // "" during initialize
	id           string  // "" if the server keeps no session
	instructions string
	lastID       atomic.Int64
	// rejected is set when the server may have forgotten the session.
	rejected atomic.Bool
}

// greeting is the result of server/discover or of initialize.
type greeting struct {
	SupportedVersions []string
	ProtocolVersion   string
	Instructions      json.RawMessage
}

// openSession tries the stateless revision, then the handshake of the earlier ones. An older server may do anything
// with a method that it does not know, so every failure of the first leads to the second.
func openSession(ctx context.Context, executor *egress.Executor, up egress.Upstream) (*session, error) {
	s := &session{executor: executor, endpoint: *up.BaseURL}
	hurried := up
	limit := deadline.Of(probeTimeout)
	hurried.Timeout = min(cmp.Or(up.Timeout, limit), limit)
	probed := s.discover(ctx, hurried)
	if probed == nil || ctx.Err() != nil {
		return s, probed
	}
	err := s.initialize(ctx, up)
	refused, _ := errors.AsType[*Error](err)
	if refused != nil && refused.permanent && refused.Message != "" && !errors.Is(probed, toolcall.ErrPermanent) {
		return s, s.discover(ctx, up) // the server has no handshake, and was only slow or unavailable
	}
	return s, err
}

func (s *session) discover(ctx context.Context, up egress.Upstream) error {
	s.version = mcptool.Stateless
	hello, got, err := s.greet(ctx, up, "server/discover", map[string]any{})
	if err == nil && !slices.Contains(hello.SupportedVersions, mcptool.Stateless) {
		return &Error{Outcome: got, permanent: true, text: "the server does not speak protocol version " + mcptool.Stateless}
	}
	return err
}

// initialize declares no capabilities, so the server must not ask for sampling, roots or input.
func (s *session) initialize(ctx context.Context, up egress.Upstream) error {
	s.version = ""
	hello, got, err := s.greet(ctx, up, "initialize", map[string]any{"protocolVersion": sessionVersion, "capabilities": struct{}{}, "clientInfo": clientInfo})
	if err != nil {
		return err
	}
	if !slices.Contains(sessionVersions, hello.ProtocolVersion) {
		return &Error{Outcome: got, permanent: true, text: fmt.Sprintf("the server speaks protocol version %.20q, which is not supported", hello.ProtocolVersion)}
	}
	s.version, s.id = hello.ProtocolVersion, headerValue(got.Headers, sessionHeader)
	s.tell(ctx, up, message{Method: "notifications/initialized"}) // if it is lost, the next request fails
	return nil
}

// greet sends the first request of a session. Only this request follows redirects, so a tool call is never sent twice.
func (s *session) greet(ctx context.Context, up egress.Upstream, method string, params map[string]any) (hello greeting, got egress.Outcome, err error) {
	for range maxRedirects + 1 {
		if got, err = s.ask(ctx, up, method, params, &hello); !s.follow(redirectOf(got, &s.endpoint)) {
			break
		}
	}
	s.instructions = ""
	_ = json.Unmarshal(hello.Instructions, &s.instructions) // anything but a string is no instruction
	return hello, got, err
}

// follow moves the session to another path of its server. The credentials never go to another origin, and the
// configured query always stays. to may be nil.
func (s *session) follow(to *url.URL) bool {
	from := &s.endpoint
	if to == nil || to.Path == from.Path || !strings.EqualFold(to.Hostname(), from.Hostname()) {
		return false
	}
	// Behind a proxy, a server that adds a slash often names the wrong scheme or port.
	onlySlash := strings.TrimSuffix(to.Path, "/") == strings.TrimSuffix(from.Path, "/")
	if !onlySlash && (to.Scheme != from.Scheme || to.Port() != from.Port() || to.RawQuery != "" && to.RawQuery != from.RawQuery) {
		return false
	}
	from.Path, from.RawPath = to.Path, to.RawPath
	return true
}

// end asks the server to forget the session. If that fails, the session expires by itself.
func (s *session) end(ctx context.Context, up egress.Upstream) {
	if s.id != "" {
		s.do(ctx, up, egress.Request{Method: http.MethodDelete}, nil)
	}
}

// ask sends a request that has no effect, and decodes its result.
func (s *session) ask(ctx context.Context, up egress.Upstream, method string, params map[string]any, result any) (egress.Outcome, error) {
	got, read := s.request(ctx, up, method, params, egress.Request{}, nil)
	if got.Success && read.reply != nil && read.reply.Error == nil && boundedjson.Unmarshal(read.reply.Result, result) == nil {
		return got, nil
	}
	return got, failure(method, got, read, &s.endpoint)
}

// listTools reads all pages of tools/list. A cursor that comes again ends the list: the server ignores cursors.
func (s *session) listTools(ctx context.Context, up egress.Upstream) ([]json.RawMessage, error) {
	var definitions []json.RawMessage
	params, cursors, size := map[string]any{}, map[string]bool{"": true}, 0
	for range maxPages {
		var listed struct {
			Tools      []json.RawMessage
			NextCursor string
		}
		if _, err := s.ask(ctx, up, "tools/list", params, &listed); err != nil {
			return nil, err
		}
		for _, definition := range listed.Tools {
			size += len(definition)
		}
		if size > maxListBytes || len(definitions)+len(listed.Tools) > maxTools {
			break
		}
		if definitions = append(definitions, listed.Tools...); cursors[listed.NextCursor] {
			return definitions, nil
		}
		params, cursors[listed.NextCursor] = map[string]any{"cursor": listed.NextCursor}, true
	}
	return nil, &Error{
		Outcome: egress.Outcome{Kind: egress.Answered, Status: http.StatusOK, Success: true}, permanent: true,
		text: fmt.Sprintf("the server's list of tools has more than %d pages, %d tools or %d bytes", maxPages, maxTools, maxListBytes),
	}
}

// readTools returns the tools that can be offered, and a warning for each of the others.
func readTools(definitions []json.RawMessage) (tools []toolcall.Tool, warnings []string) {
	leaveOut := func(name string, why any) {
		warnings = append(warnings, fmt.Sprintf("the tool %.128q is left out: %v", name, why))
	}
	digests, ambiguous := make(map[string]string), make(map[string]bool)
	for _, definition := range definitions {
		tool, err := mcptool.Read(definition)
		switch first, repeated := digests[tool.Name]; {
		case !repeated && err == nil:
			tools = append(tools, tool)
		case !repeated:
			leaveOut(tool.Name, err)
		case first != tool.Digest && !ambiguous[tool.Name]:
			ambiguous[tool.Name] = true
			leaveOut(tool.Name, "the server lists different tools with that name")
		}
		digests[tool.Name] = tool.Digest
	}
	return slices.DeleteFunc(tools, func(t toolcall.Tool) bool { return ambiguous[t.Name] }), warnings
}
