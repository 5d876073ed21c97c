package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
)

// ledgerServer is an MCP server whose tools use what only revision 2026-07-28 allows. It lists required in another order
// once restarted is set.
func ledgerServer(restarted *atomic.Bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			ID     json.RawMessage
			Method string
			Params struct{ Name string }
		}
		_ = json.NewDecoder(r.Body).Decode(&m)
		required := map[bool]string{false: `"region","cents"`, true: `"cents","region"`}[restarted.Load()]
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, m.ID, map[string]string{
			"server/discover": `"result":{"supportedVersions":["2026-07-28"],"instructions":"Amounts are in cents."}`,
			"tools/list": `"result":{"tools":[{"name":"crash"},{"name":"balances","inputSchema":{},"outputSchema":{"type":"array"}},
				{"name":"pay","inputSchema":{"type":"object","required":[` + required + `],"properties":{"cents":{"type":"integer"},"region":{"type":"string","x-mcp-header":"Region"}}}}]}`,
			"tools/callbalances": `"result":{"structuredContent":[1,2],"content":[{"type":"image","mimeType":"image/png","data":"QUI"},{"type":"hologram"},{"type":"resource_link","uri":"a:b","name":"b"}]}`,
			"tools/callpay":      `"result":{"content":[{"type":"text","text":"paid"}],"structuredContent":null}`,
			"tools/callcrash":    `"error":{"code":-32603,"message":"it crashed"}`,
		}[m.Method+m.Params.Name])
	}
}

func TestE2EMeaningCrossesTheGate(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	var restarted atomic.Bool
	w.handle("/files", ledgerServer(&restarted))
	post := func(t *testing.T, body string, headers ...string) reply {
		t.Helper()
		return w.a.send(t, http.MethodPost, "/mcp/files", body, append(headers, "Content-Type", "application/json", "Accept", "application/json")...)
	}
	old := func(t *testing.T, method, params string) string {
		t.Helper()
		return string(post(t, `{"jsonrpc":"2.0","id":1,"method":"`+method+`","params":{`+params+`}}`).raw)
	}
	stateless := func(t *testing.T, method, name, params string, headers ...string) reply {
		t.Helper()
		return post(t, `{"jsonrpc":"2.0","id":1,"method":"`+method+`","params":{`+params+`"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28",
			"io.modelcontextprotocol/clientCapabilities":{"extensions":{"io.modelcontextprotocol/tasks":{}}}}}}`,
			append(headers, "Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", method, "Mcp-Name", name)...)
	}
	submit := func(t *testing.T, tool, arguments string) string {
		t.Helper()
		var result toolResult
		rpc(t, w.a, "/mcp/files/", "tools/call", `{"name":"`+tool+`","arguments":`+arguments+`}`, &result)
		return result.ticket()
	}
	finish := func(t *testing.T, id string, state approvals.State) (task string) {
		t.Helper()
		w.b.approve(t, id, "bo")
		w.b.until(t, id, state)
		return string(stateless(t, "tasks/get", id, `"taskId":"`+id+`",`).raw)
	}

	t.Run("InstructionsFollowOurs", func(t *testing.T) {
		t.Parallel()
		const both = `You cannot approve a call.*Amounts are in cents`
		require.Regexp(t, both, old(t, "initialize", `"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"a","version":"1"}`))
		require.Regexp(t, both, string(stateless(t, "server/discover", "", "").raw))
	})
	t.Run("EachRevisionGetsItsShapes", func(t *testing.T) {
		t.Parallel()
		require.Contains(t, old(t, "tools/list", ""), `"outputSchema":{"properties":{"result":{"type":"array"}}`)
		require.Contains(t, string(stateless(t, "tools/list", "", "").raw), `"outputSchema":{"type":"array"}`)
		id := submit(t, "balances", `{}`)
		task := finish(t, id, approvals.Succeeded)
		for _, want := range []string{`"structuredContent":[1,2]`, `"data":"QUI="`, `\"hologram\"`, `"type":"resource_link"`} {
			require.Contains(t, task, want)
		}
		result := old(t, "tools/call", `"name":"wait_for_ticket","arguments":{"ticket":"`+id+`"}`)
		require.Contains(t, result, `"result":[1,2]`)
		require.NotContains(t, result, `"type":"resource_link"`)
	})
	t.Run("BadCallsGetNoTicketAndOrderDoesNotMatter", func(t *testing.T) {
		t.Parallel()
		require.Regexp(t, `The call was NOT made.*/cents.*want integer`, old(t, "tools/call", `"name":"pay","arguments":{"cents":"5","region":"eu"}`))
		for _, headers := range [][]string{nil, {"Mcp-Param-Region", "us"}} {
			r := stateless(t, "tools/call", "pay", `"name":"pay","arguments":{"cents":5,"region":"eu"},`, headers...)
			require.Equal(t, http.StatusBadRequest, r.status)
			require.Contains(t, string(r.raw), `"code":-32020`)
		}
		require.Empty(t, w.tickets(t, "/pay"))
		require.Equal(t, http.StatusOK, stateless(t, "tools/call", "pay", `"name":"pay","arguments":{"cents":5,"region":"eu"},`, "Mcp-Param-Region", "eu").status)
		restarted.Store(true)
		old(t, "tools/list", "")
		id := submit(t, "pay", `{"cents":5,"region":"eu"}`)
		require.Equal(t, []string{id}, w.tickets(t, "/pay"))
		require.NotContains(t, finish(t, id, approvals.Succeeded), "structuredContent")
	})
	t.Run("JSONRPCErrorFailsTheTask", func(t *testing.T) {
		t.Parallel()
		task := finish(t, submit(t, "crash", `{}`), approvals.Failed)
		require.Contains(t, task, `"status":"failed"`)
		require.Contains(t, task, `"error":{"code":-32603,"message":"it crashed"}`)
		require.Equal(t, 1, strings.Count(task, `"result"`))
	})
	t.Run("BatchesAndUnknownNotifications", func(t *testing.T) {
		t.Parallel()
		const unknown, call = `{"jsonrpc":"2.0","method":"notifications/new"}`, `{"jsonrpc":"2.0","id":3,"method":"tools/call","params":{"name":"crash","arguments":{"batch":1}}}`
		require.Equal(t, http.StatusAccepted, post(t, unknown).status)
		require.Equal(t, http.StatusBadRequest, post(t, "["+call+","+call+"]").status)
		var responses []struct {
			ID     int
			Result *toolResult
			Error  struct{ Code int }
		}
		r := post(t, "["+call+","+unknown+`,{"jsonrpc":"2.0","id":1,"method":"ping"},{"jsonrpc":"2.0","id":2,"method":"nothing"}]`)
		require.NoError(t, json.Unmarshal(r.raw, &responses), "%s", r.raw)
		require.Len(t, responses, 3)
		require.Equal(t, []int{1, 0, 2, -32601}, []int{responses[0].ID, responses[0].Error.Code, responses[1].ID, responses[1].Error.Code})
		require.NotEmpty(t, responses[2].Result.ticket())
	})
	t.Run("NoMetadataWithoutAnIssuer", func(t *testing.T) {
		t.Parallel()
		require.Equal(t, http.StatusNotFound, w.a.send(t, http.MethodGet, "/.well-known/oauth-protected-resource/mcp", "").status)
	})
}

func TestE2ETicketWithTheReleasedToolDigestIsJoinedAndSent(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	w.handle("/files", ledgerServer(new(atomic.Bool)))
	released := w.startProcess(t, w.a.config, func(c *api.Config) {
		list := c.ListTools
		c.ListTools = func(ctx context.Context, upstream, caller, want string) ([]toolcall.Tool, error) {
			tools, err := list(ctx, upstream, caller, want)
			tool, _ := toolcall.Find(tools, want)
			tool.Digest = tool.ExactDigest
			return []toolcall.Tool{tool}, err
		}
	})
	released.key = w.a.key
	const call = `{"name":"pay","arguments":{"cents":5,"region":"eu"}}`
	var before, after toolResult
	rpc(t, released, "/mcp/files", "tools/call", call, &before)
	rpc(t, w.a, "/mcp/files", "tools/call", call, &after)
	require.Equal(t, before.ticket(), after.ticket())
	w.b.approve(t, before.ticket(), "bo")
	w.b.until(t, before.ticket(), approvals.Succeeded)
}
