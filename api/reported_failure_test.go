package api_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EFailureInsideA200IsInDoubtAndRelayedUnchanged(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	padding := strings.Repeat("x", 4<<10) // beyond max_response
	for i, c := range []struct{ encoding, body, want string }{
		{"", `{"ok":true}`, "succeeded"},
		{"", `{"ok":false,"error":"channel_not_found"}`, "in doubt"},
		{"gzip", compressed("gzip", `{"Failed":[{"Id":"b"}]}`), "in doubt"},
		{"", `{"errors":true,"items":["` + padding + `"]}`, "in doubt"},
		{"gzip", compressed("gzip", `{"errors":true,"items":["`+padding+`"]}`), "in doubt"},
		{"", `{"errors":false,"items":["` + padding + `"]}`, "succeeded"},
		{"gzip", compressed("gzip", `{"errors":false,"items":["`+padding+`"]}`), "succeeded"},
	} {
		path := fmt.Sprint("/allowed/", i)
		w.handle(path, respondsWith(c.body, "Content-Type", "application/json", "Content-Encoding", c.encoding))
		for range 2 { // a client that has the response may repeat the call
			res := w.a.stream(t, "POST", "/proxy/api"+path, "amount=5")
			relayed, err := io.ReadAll(res.Body)
			require.NoError(t, err)
			require.NoError(t, res.Body.Close())
			require.Equal(t, []any{http.StatusOK, c.body}, []any{res.StatusCode, string(relayed)}, "case %d", i)
			require.Equal(t, c.want, w.ending(t, path), "case %d", i)
		}
		require.Equal(t, 2, w.sent(path), "case %d", i)
	}
}

func TestRefusalOrReplayThatProvesNothingIsInDoubt(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	for i, c := range []struct {
		status             int
		header, body, want string
	}{
		{408, "", "", "in doubt"},
		{409, "", `{"error":{"code":"idempotency_key_in_use"}}`, "in doubt"},
		{409, "", `{"error":"it exists"}`, "failed"},
		{200, "Idempotency-Replayed", "{}", "in doubt"},
	} {
		path := fmt.Sprint("/allowed/", i)
		w.handle(path, func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set(c.header, "true")
			rw.WriteHeader(c.status)
			_, _ = io.WriteString(rw, c.body)
		})
		require.Equal(t, c.status, w.a.send(t, "POST", "/proxy/api"+path, "amount=5").status)
		require.Equal(t, c.want, w.ending(t, path), "case %d", i)
	}
}

func TestE2EFailedToolIsInDoubtUnlessItNeverRan(t *testing.T) {
	t.Parallel()
	const toolError = `"result":{"isError":true,"content":[{"type":"text","text":"the bank timed out"}]}`
	w := setupHold(t, "/allowed/{rest...}", "/{tool}")
	server := fileServer()
	for i, c := range []struct {
		tool        string
		status      int
		reply, want string
	}{
		{"append_file", 200, toolError, "unknown"},
		{"append_file", 200, `"error":{"code":-32603,"message":"it crashed"}`, "unknown"},
		{"append_file", 400, `"error":{"code":-32603,"message":"it crashed"}`, "unknown"},
		{"append_file", 200, `"error":{"code":-32602,"message":"Output validation error"}`, "unknown"},
		{"append_file", 200, `"result":{"resultType":"input_required"}`, "unknown"},
		{"append_file", 200, `"error":{"code":-32602,"message":"invalid arguments"}`, "no"},
		{"append_file", 200, `"error":{"code":-32601,"message":"no such method"}`, "no"},
		{"append_file", 429, `"error":{"code":-32603,"message":"slow down"}`, "no"},
		{"read_file", 200, toolError, "no"},
		{"append_file", 200, `"result":{"content":[],"structuredContent":{"success":false,"error":"no funds"}}`, "unknown"},
		{"append_file", 200, `"result":{"content":[],"structuredContent":{"ok":false}}`, "unknown"},
		{"append_file", 200, `"result":{"content":[],"structuredContent":{"success":true,"ok":0}}`, "yes"},
		{"read_file", 200, `"result":{"content":[],"structuredContent":{"ok":false}}`, "yes"},
	} {
		w.handle("/files", func(rw http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			var message struct {
				ID     json.RawMessage
				Method string
			}
			if json.Unmarshal(body, &message) != nil || message.Method != "tools/call" {
				r.Body = io.NopCloser(bytes.NewReader(body))
				server(rw, r)
				return
			}
			rw.Header().Set("Content-Type", "application/json")
			rw.WriteHeader(c.status)
			_, _ = fmt.Fprintf(rw, `{"jsonrpc":"2.0","id":%s,%s}`, message.ID, c.reply)
		})
		var result struct {
			Content []struct{ Text string }
			Meta    map[string]string `json:"_meta"`
		}
		rpc(t, w.a, "/mcp/files", "tools/call", fmt.Sprintf(`{"name":%q,"arguments":{"content":"%d"}}`, c.tool, i), &result)
		require.Equal(t, c.want, result.Meta["countersign/took_effect"], "case %d: %v", i, result)
		if c.reply == toolError {
			require.Equal(t, []struct{ Text string }{{"the bank timed out"}}, result.Content)
		}
	}
}
