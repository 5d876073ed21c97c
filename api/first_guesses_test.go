package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/db/dbtest"
	"countersign/policy"
)

func TestTicketStartsWithItsIDAndState(t *testing.T) {
	t.Parallel()
	b := setup(t)
	submitted := b.submit(t, deletion)
	start := `\{"id":"` + submitted.id(t) + `","state":"pending","done":false,`
	require.Regexp(t, "^"+start, string(submitted.raw))
	require.Regexp(t, "^"+start, string(b.get(t, "/v1/tickets/"+submitted.id(t)).raw))
	require.Regexp(t, `^\{"items":\[`+start, string(b.get(t, "/v1/tickets").raw))
}

func TestResultWaits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id := b.submit(t, `{"upstream":"billing","method":"GET","path":"/x"}`).id(t)
	path := "/v1/tickets/" + id + "/result"
	requireProblem(t, b.get(t, path+"?wait=soon"), http.StatusBadRequest, "invalid_parameter")
	replies := make(chan reply, 2)
	var polls sync.WaitGroup
	polls.Go(func() { replies <- b.get(t, path+"?wait=50s") })
	polls.Go(func() { replies <- b.do(t, call{method: "GET", path: path, header: headers("Prefer", "wait=50")}) })
	require.Equal(t, http.StatusAccepted, b.get(t, path+"?wait=1").status, "a wait that runs out")
	require.Empty(t, replies)

	b.begin(t, id)
	b.finish(t, id, http.StatusOK, `{"id":"re_1"}`)
	polls.Wait()
	require.Len(t, replies, 2)
	for range 2 {
		r := <-replies
		require.Equal(t, http.StatusOK, r.status)
		require.Contains(t, string(r.raw), `{"id":"re_1"}`)
	}
}

func TestOnlyABrowserIsSentToTheConsole(t *testing.T) {
	t.Parallel()
	b := setup(t, func(c *api.Config) { c.Console = http.NotFoundHandler() })
	request := func(method, path, accept string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), method, path, nil)
		r.Header.Set("Accept", accept)
		w := httptest.NewRecorder()
		b.server.Handler().ServeHTTP(w, r)
		return w
	}
	const browser = "text/html,application/xhtml+xml,*/*;q=0.8"
	require.Equal(t, "/console/", request("GET", "/", browser).Header().Get("Location"))
	require.Equal(t, http.StatusNotFound, request("GET", "/", "*/*").Code)
	require.Equal(t, http.StatusNotFound, request("POST", "/", browser).Code)
	require.Equal(t, http.StatusNotFound, request("GET", "/other", browser).Code)
	require.Equal(t, "/docs", request("GET", "/docs/api", browser).Header().Get("Location"))
}

func TestMCPTakesTheRequesterOnlyFromTheHeader(t *testing.T) {
	t.Parallel()
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	text := strings.NewReplacer("KEY_HASH", hash, "READER_HASH", strings.Repeat("1", 64), "UPSTREAM", "http://127.0.0.1:1",
		"people: [", "people: [{name: sam, email: sam@example.com}, ").Replace(toolConfiguration)
	p := (&holdWorld{pool: dbtest.Pool(t)}).startProcess(t, parseConfig(t, text))
	submit := func(more string, requesters ...string) (response, ticket string) {
		header := []string{"Authorization", "Bearer " + key, "Content-Type", "application/json"}
		for _, name := range requesters {
			header = append(header, "Countersign-On-Behalf-Of", name)
		}
		r := p.send(t, http.MethodPost, "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"api_request",
			"arguments":{"method":"POST","path":"/x"`+more+`}}}`, header...)
		var decoded struct {
			Result struct {
				Meta map[string]string `json:"_meta"`
			}
		}
		require.NoError(t, json.Unmarshal(r.raw, &decoded))
		return string(r.raw), decoded.Result.Meta["countersign/ticket"]
	}
	_, forSam := submit("", "sam%40example.com")
	require.Contains(t, string(p.send(t, http.MethodGet, "/v1/tickets/"+forSam, "", "Authorization", "Bearer "+key).raw), `"on_behalf_of":"sam"`)
	_, repeated := submit("", "sam")
	require.Equal(t, forSam, repeated)
	_, forNoOne := submit("")
	require.NotContains(t, []string{"", forSam}, forNoOne)

	for requester, want := range map[string]string{"stranger": "on_behalf_of", "100%": "percent sign", "bo": "cannot be satisfied"} {
		response, ticket := submit("", requester)
		require.Contains(t, response, want)
		require.Empty(t, ticket)
	}
	_, ticket := submit(`,"on_behalf_of":"sam"`)
	require.Empty(t, ticket, "the tool has no such argument")
}
