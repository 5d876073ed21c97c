package mcpclient

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"

	"countersign/egress"
	"countersign/internal/boundedjson"
	"countersign/internal/toolcall"
)

const (
	// statelessVersion is the first revision without a handshake. sessionVersion is the last one with it.
	statelessVersion = "2026-07-28"
	sessionVersion   = "2025-11-25"

	// Limits of a list of tools.
	maxPages     = 50
	maxTools     = 10_000
	maxListBytes = 4 << 20
)

var (
	sessionVersions = []string{sessionVersion, "2025-06-18", "2025-03-26", "2024-11-05"}
	clientInfo      = map[string]string{"name": "countersign", "version": "1"}
)

// session is what a server and this client have agreed on.
type session struct {
	executor *egress.Executor
	version  string // "" during initialize
	id       string // "" if the server keeps no session
	lastID   atomic.Int64
	// rejected is set when the server may have forgotten the session.
	rejected atomic.Bool
}

// Error is a failed request other than a tool call. Its text contains no credential.
type Error struct {
	// Outcome is the result of the HTTP exchange.
	Outcome egress.Outcome
	text    string
}

func (e *Error) Error() string { return e.text }

// isRejection reports whether the server responded, but not with a result.
func isRejection(err error) bool {
	failed, ok := errors.AsType[*Error](err)
	return ok && failed.Outcome.Kind == egress.Answered
}

// openSession tries the stateless revision, then the handshake of the earlier ones.
func openSession(ctx context.Context, executor *egress.Executor, up egress.Upstream) (*session, error) {
	s := &session{executor: executor, version: statelessVersion}
	var discovered struct{ SupportedVersions []string }
	_, err := s.ask(ctx, up, "server/discover", map[string]any{}, &discovered)
	switch {
	case err == nil && slices.Contains(discovered.SupportedVersions, statelessVersion):
		return s, nil
	case err != nil && !isRejection(err):
		return nil, err
	}
	s.version = ""
	return s, s.initialize(ctx, up)
}

// initialize declares no capabilities, so the server must not ask for sampling, roots or input.
func (s *session) initialize(ctx context.Context, up egress.Upstream) error {
	var agreed struct{ ProtocolVersion string }
	params := map[string]any{"protocolVersion": sessionVersion, "capabilities": struct{}{}, "clientInfo": clientInfo}
	got, err := s.ask(ctx, up, "initialize", params, &agreed)
	if err != nil {
		return err
	}
	if !slices.Contains(sessionVersions, agreed.ProtocolVersion) {
		return &Error{Outcome: got, text: fmt.Sprintf("the server speaks protocol version %.20q, which is not supported", agreed.ProtocolVersion)}
	}
	s.version, s.id = agreed.ProtocolVersion, headerValue(got.Headers, sessionHeader)
	s.tell(ctx, up, message{Method: "notifications/initialized"}) // if it is lost, the next request fails
	return nil
}

// end asks the server to forget the session. If that fails, the session expires by itself.
func (s *session) end(ctx context.Context, up egress.Upstream) {
	if s.id != "" {
		s.do(ctx, up, egress.Request{Method: http.MethodDelete}, nil)
	}
}

// ask sends a request that has no effect, and decodes its result.
func (s *session) ask(ctx context.Context, up egress.Upstream, method string, params map[string]any, result any) (egress.Outcome, error) {
	got, reply := s.request(ctx, up, method, params, egress.Request{}, nil)
	var why string
	switch {
	case got.Kind != egress.Answered:
		why = "there was no response (" + got.ErrorClass + ")"
	case !got.Success:
		why = fmt.Sprintf("the server responded with status %d", got.Status)
	case reply == nil:
		why = "the response is incomplete, too large or not MCP"
	case reply.Error != nil:
		why = fmt.Sprintf("the server responded with error %d", reply.errorCode())
	case boundedjson.Unmarshal(reply.Result, result) != nil:
		why = "the result is invalid or too complex"
	default:
		return got, nil
	}
	return got, &Error{Outcome: got, text: method + " failed: " + why}
}

// listTools reads all pages of tools/list. It leaves out a tool whose name is invalid or repeated.
func (s *session) listTools(ctx context.Context, up egress.Upstream) ([]toolcall.Tool, error) {
	var tools []toolcall.Tool
	params, seen, size := map[string]any{}, make(map[string]int), 0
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
		if size > maxListBytes || len(tools)+len(listed.Tools) > maxTools {
			break
		}
		for _, definition := range listed.Tools {
			tool := toolOf(definition)
			tools = append(tools, tool)
			seen[tool.Name]++
		}
		if listed.NextCursor == "" {
			return slices.DeleteFunc(tools, func(t toolcall.Tool) bool { return seen[t.Name] > 1 || !toolcall.ValidName(t.Name) }), nil
		}
		params = map[string]any{"cursor": listed.NextCursor}
	}
	return nil, fmt.Errorf("the server's list of tools has more than %d pages, %d tools or %d bytes", maxPages, maxTools, maxListBytes)
}

// toolOf computes the digest of a definition. The order of fields, icons and _meta do not count.
func toolOf(definition json.RawMessage) toolcall.Tool {
	fields := decodeObject(definition)
	name, _ := fields["name"].(string)
	delete(fields, "_meta")
	delete(fields, "icons")
	sum := sha256.Sum256(encode(fields))
	return toolcall.Tool{Name: name, Definition: definition, Digest: hex.EncodeToString(sum[:])}
}
