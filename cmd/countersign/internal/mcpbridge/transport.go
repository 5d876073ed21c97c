package mcpbridge

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

const (
	versionHeader = "Mcp-Protocol-Version"
	maxErrorBody  = 64 << 10
)

// refusedError means that the request was not processed. Its text tells the user what to do.
type refusedError struct{ text string }

func (e *refusedError) Error() string { return e.text }

// serverError is a JSON-RPC error that came with an HTTP error status.
type serverError struct{ wire jsonrpc.Error }

func (e *serverError) Error() string { return e.wire.Message }

// authorizer adds the key and the headers that stdio does not have to one request.
type authorizer struct {
	bridge  *bridge
	request *jsonrpc.Request
}

// RoundTrip implements [http.RoundTripper].
func (a authorizer) RoundTrip(r *http.Request) (*http.Response, error) {
	key, err := a.bridge.Key()
	if err != nil {
		return nil, &refusedError{"The request was not sent: " + err.Error() + "."}
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+key)
	a.bridge.mu.Lock()
	if r.Header.Get(versionHeader) == "" && a.bridge.version != "" && a.request.Method != "initialize" {
		r.Header.Set(versionHeader, a.bridge.version)
	}
	a.bridge.mu.Unlock()
	var task struct{ TaskID string }
	if strings.HasPrefix(a.request.Method, "tasks/") && json.Unmarshal(a.request.Params, &task) == nil && task.TaskID != "" {
		r.Header.Set("Mcp-Name", task.TaskID)
	}
	for name, value := range a.bridge.paramHeaders(a.request) {
		r.Header.Set(name, value)
	}
	resp, err := cmp.Or(a.bridge.Transport, http.DefaultTransport).RoundTrip(r) //nolint:forbidigo // a command-line client of the user's own server
	if err != nil || resp.StatusCode < http.StatusMultipleChoices {
		return resp, err
	}
	defer func() { _ = resp.Body.Close() }()
	return nil, statusError(resp)
}

func statusError(resp *http.Response) error {
	var body struct {
		Error  *jsonrpc.Error
		Detail string
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxErrorBody)).Decode(&body) // the status is enough
	switch {
	case resp.StatusCode == http.StatusUnauthorized && body.Error != nil && strings.HasPrefix(body.Error.Message, "this key no longer works"):
		return &refusedError{"Countersign rejected the key: " + body.Error.Message + "."} // the key of a run
	case resp.StatusCode == http.StatusUnauthorized:
		return &refusedError{"Countersign rejected the key. Check $COUNTERSIGN_KEY or --key-file."}
	case body.Error != nil:
		return &serverError{*body.Error}
	case resp.StatusCode == http.StatusNotFound:
		return &refusedError{"Countersign has no such MCP endpoint for this caller. Check --server and the upstream's name."}
	case resp.StatusCode < http.StatusInternalServerError:
		return &refusedError{strings.TrimSpace(fmt.Sprintf("Countersign refused the request with status %d. %s", resp.StatusCode, body.Detail))}
	}
	return fmt.Errorf("status %d", resp.StatusCode)
}
