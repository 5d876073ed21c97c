package console_test

import (
	"fmt"
	"html"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// maxPageBytes bounds the size of a page, in bytes.
const maxPageBytes = 100_000

func TestE2ELongCallIsFoldedUntilViewed(t *testing.T) {
	t.Parallel()
	h := setup(t)
	long := `{"note":"` + strings.Repeat("x", 1<<20-20) + `the end"}`
	id := h.submit(t, "/refunds", long).ID
	bo := h.as(t, "bo")
	part := bo.get("/console/t/" + id)
	require.Less(t, len(part.body), maxPageBytes)
	require.NotContains(t, part.body, "the end")
	require.Contains(t, part.body, `href="?all=1#call"`)
	require.NotContains(t, part.body, `value="approve"`, "nobody approves what they have not seen")
	require.Contains(t, part.body, `value="deny"`)
	got := bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "approve"))
	require.Equal(t, http.StatusConflict, got.status)
	require.Empty(t, h.ticket(t, id).Decisions)
	require.Empty(t, h.ticket(t, id).Viewers, "they have not seen it")

	whole := bo.get("/console/t/" + id + "?all=1")
	require.Contains(t, whole.body, "the end", "a link shows all of it, without a script")
	require.Contains(t, whole.body, `value="approve"`)
	require.Equal(t, []string{"bo"}, h.ticket(t, id).Viewers)
	require.Equal(t, http.StatusOK, bo.post("/console/t/"+id+"/decide", with(bo.form(id+"?all=1"), "verdict", "approve")).status)
	require.Len(t, h.ticket(t, id).Decisions, 1)
	require.Equal(t, approvals.Pending, h.ticket(t, id).State)
}

func TestE2ELongBodyIsLaidOutCompletely(t *testing.T) {
	t.Parallel()
	h := setup(t)
	var rows []string
	for i := range 900 {
		rows = append(rows, fmt.Sprintf(`{"id":%d,"note":"charged, {twice}","who":{"name":"customer %d"}}`, i, i))
	}
	id := h.submit(t, "/refunds", `{"rows":[`+strings.Join(rows, ",")+`]}`).ID
	bo := h.as(t, "bo")
	whole := html.UnescapeString(bo.get("/console/t/" + id + "?all=1").body)
	for i := range 900 {
		require.Contains(t, whole, fmt.Sprintf("\n    {\n      \"id\": %d,\n      \"note\": \"charged, {twice}\",\n      \"who\": {\"name\": \"customer %d\"}\n    }", i, i))
	}
	require.Contains(t, html.UnescapeString(bo.get("/console/t/"+id).body), `"who": {"name": "customer 3"}`, "its beginning reads the same")
	require.Equal(t, http.StatusOK, bo.post("/console/t/"+id+"/decide", with(bo.form(id+"?all=1"), "verdict", "approve")).status)
	require.Len(t, h.ticket(t, id).Decisions, 1)
}

func TestE2EFullInboxStaysSmall(t *testing.T) {
	t.Parallel()
	h := setup(t)
	bo := h.as(t, "bo")
	for i := range 40 {
		id := h.submit(t, fmt.Sprintf("/refunds/%d", i), "").ID
		if i%2 == 0 {
			bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "deny", "comment", "no"))
		}
	}
	page := bo.get("/console/")
	require.Equal(t, 40, strings.Count(page.body, `class="item"`))
	t.Logf("an inbox of 40 calls: %d bytes", len(page.body))
	require.Less(t, len(page.body), maxPageBytes)
}
