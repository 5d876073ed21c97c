package api_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// fileServer is an MCP server whose tools have closed output schemas, as those of the reference servers do.
func fileServer() http.HandlerFunc {
	type file struct {
		Content string `json:"content"`
	}
	echo := func(_ context.Context, _ *mcp.CallToolRequest, in file) (*mcp.CallToolResult, file, error) {
		return nil, in, nil
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "files", Version: "1"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "write_file", Annotations: &mcp.ToolAnnotations{IdempotentHint: true}}, echo)
	mcp.AddTool(server, &mcp.Tool{Name: "read_file", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, echo)
	mcp.AddTool(server, &mcp.Tool{Name: "append_file"}, echo)
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true, JSONResponse: true}).ServeHTTP
}

func TestE2ERepeatedToolCalls(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	w.handle("/files", fileServer())
	use := func(t *testing.T, p *frontWorld, endpoint, tool, arguments string) (result toolResult) {
		t.Helper()
		rpc(t, p, endpoint, "tools/call", `{"name":"`+tool+`","arguments":`+arguments+`}`, &result)
		return result
	}
	approveLate := func(t *testing.T, tool, arguments string) string {
		t.Helper()
		id := use(t, w.a, "/mcp/files", tool, arguments).ticket()
		w.b.approve(t, id, "bo")
		w.b.until(t, id, approvals.Succeeded)
		return id
	}

	t.Run("RepeatOfAWriteIsAnErrorWithTheFirstResult", func(t *testing.T) {
		t.Parallel()
		for _, tool := range []string{"write_file", "append_file"} {
			id := approveLate(t, tool, `{"content":"first"}`)
			again := use(t, w.b, "/mcp/files", tool, `{"content":"first"}`)
			require.Equal(t, id, again.ticket())
			require.True(t, again.IsError)
			require.Regexp(t, `(?s)^The call was NOT made again.*"content":"first"`, again.text())
		}
	})
	t.Run("RepeatOfAReadCostsNoSecondCard", func(t *testing.T) {
		t.Parallel()
		id := approveLate(t, "read_file", `{"content":"a"}`)
		require.Regexp(t, `^The call was NOT made again.*`+id, use(t, w.b, "/mcp/files", "read_file", `{"content":"a"}`).text())
	})
	t.Run("StoredResultSaysItsAgeAndFitsTheListedSchema", func(t *testing.T) {
		t.Parallel()
		approveLate(t, "append_file", `{"content":"age"}`)
		result := use(t, w.b, "/mcp/files", "append_file", `{"content":"age"}`)
		require.Regexp(t, `An identical call WAS made \w+ ago`, result.Content[0].Text)
		require.Regexp(t, `An identical call WAS made \w+ ago`, result.StructuredContent["countersign_notice"])
		require.Equal(t, "age", result.StructuredContent["content"])
		var list struct {
			Tools []struct{ OutputSchema *jsonschema.Schema }
		}
		rpc(t, w.a, "/mcp/files", "tools/list", `{}`, &list)
		var checked int
		for _, tool := range list.Tools {
			if tool.OutputSchema != nil {
				schema, err := tool.OutputSchema.Resolve(nil)
				require.NoError(t, err)
				require.NoError(t, schema.Validate(result.StructuredContent))
				require.Error(t, schema.Validate(map[string]any{"content": "a", "other": 1}))
				checked++
			}
		}
		require.Equal(t, 3, checked)
	})
	t.Run("WaitDeliversTheOutcome", func(t *testing.T) {
		t.Parallel()
		id := approveLate(t, "append_file", `{"content":"wait"}`)
		require.False(t, use(t, w.a, "/mcp/files", "wait_for_ticket", `{"ticket":"`+id+`"}`).IsError)
		next := use(t, w.b, "/mcp/files", "append_file", `{"content":"wait"}`)
		require.NotEqual(t, id, next.ticket())
		require.Contains(t, use(t, w.a, "/mcp/files", "append_file", `{"content":"wait"}`).text(), "Together they are one call")
	})
	t.Run("NewerCallTakesOver", func(t *testing.T) {
		t.Parallel()
		results := make(chan toolResult, 2)
		for _, p := range []*frontWorld{w.a, w.b} {
			go func() { results <- use(t, p, "/mcp", "api_request", `{"method":"POST","path":"/tool-take-over"}`) }()
		}
		older := <-results
		require.True(t, older.IsError)
		require.Contains(t, older.text(), "took over")
		w.a.approve(t, older.ticket(), "bo")
		require.False(t, (<-results).IsError)
		require.Equal(t, 1, w.sent("/tool-take-over"))
	})
	t.Run("RequiredKeyHolds", func(t *testing.T) {
		t.Parallel()
		refused := use(t, w.a, "/mcp", "api_request", `{"method":"POST","path":"/keyed"}`)
		require.True(t, refused.IsError)
		require.Contains(t, refused.text(), "requires an idempotency key")
		require.Zero(t, w.sent("/keyed"))
		first := use(t, w.a, "/mcp", "api_request", `{"method":"POST","path":"/keyed","idempotency_key":"order 1"}`)
		require.False(t, first.IsError, first.text())
		var replay toolResult
		rpc(t, w.b, "/mcp", "tools/call", `{"name":"api_request","arguments":{"method":"POST","path":"/keyed"},"_meta":{"countersign/idempotency-key":"order 1"}}`, &replay)
		require.Equal(t, first.ticket(), replay.ticket())
		require.Equal(t, 1, w.sent("/keyed"))
	})
}
