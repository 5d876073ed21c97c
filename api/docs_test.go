package api_test

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

func submatches(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func TestE2EDocsShowTheContract(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err)
	response := httptest.NewRecorder()
	setupOn(t, broken{}).server.Handler().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/docs", nil))
	require.Equal(t, http.StatusOK, response.Code, response.Body)
	page := response.Body.String()

	sum := sha256.Sum256([]byte(submatches(`(?s)<style>(.*)</style>`, page)[0]))
	policy := response.Header().Get("Content-Security-Policy")
	require.Contains(t, policy, "default-src 'none'; style-src 'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"';")
	require.NotContains(t, policy, "script")
	require.NotContains(t, page, "<script")

	ids := map[string]int{}
	for _, id := range submatches(` id="([^"]+)"`, page) {
		ids[id]++
	}
	wanted := submatches(` href="#([^"]+)"`, page)
	for _, item := range spec.doc.Paths.Map() {
		for _, op := range item.Operations() {
			wanted = append(wanted, op.OperationID)
		}
	}
	for _, id := range wanted {
		require.Equal(t, 1, ids[id], "elements with the id %s", id)
	}
	prose := regexp.MustCompile(`(?s)<style>.*?</style>|<pre.*?</pre>|<code>.*?</code>|\*/\*`).ReplaceAllString(page, "")
	require.Empty(t, regexp.MustCompile(".{0,30}([`*|]|###|\\]\\(|&lt;nil|ZgotmplZ).{0,30}").FindAllString(prose, 5), "raw Markdown")
	require.Contains(t, page, "Changes caused only by time", "the end of a description")

	for _, body := range submatches(`(?s)-d '(.*?)'</pre>`, page) {
		require.NotContains(t, body, "&#39;", "an apostrophe would end the shell's quotes")
	}

	start, steps, _ := strings.Cut(page, `<section id="submitTicket">`)
	require.Contains(t, start, "<code>took_effect</code>")
	steps, _, _ = strings.Cut(steps, `<section id="Ticket">`)
	require.Equal(t, slices.Repeat([]string{"curl", "TypeScript", "Python"}, 3), submatches(`<figcaption>(curl|TypeScript|Python)<`, steps))
	require.NotContains(t, page, "uuidgen")

	ticket := spec.doc.Components.Schemas["Ticket"].Value
	_, first, _ := strings.Cut(page, `<section id="Ticket">`)
	first, _, _ = strings.Cut(first, "More fields")
	essential := submatches(`<dt><b>(\w+)</b>`, first)
	require.Len(t, essential, 8)
	for _, name := range essential {
		require.Contains(t, ticket.Description, "`"+name+"`")
	}
}

func TestE2EDocsInABrowser(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(setupOn(t, broken{}).server.Handler())
	t.Cleanup(server.Close)
	for name, size := range map[string]browsertest.Size{"desktop": {Width: 1400, Height: 1000}, "phone": {Width: 375, Height: 800}, "dark": {Dark: true}} {
		tab := browsertest.Open(t, server.URL+"/docs/", size)
		tab.Await("h1", "API reference")
		tab.RequireWhole(name)
		for _, id := range []string{"index", "errors", "submitTicket", "decideTicket", "ticketEventWebhook", "Problem"} {
			tab.Run(`location.hash = "` + id + `"`)
			tab.Screenshot("docs-" + name + "-" + id)
		}
	}
}
