package browsertest

import (
	"context"
	_ "embed" // for axe
	"encoding/json"
	"strings"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// axe is axe-core, by Deque Systems, under the MPL 2.0 that it begins with. Only tests hold it.
//
//go:embed axe.min.js
var axe string

// finding is an accessibility violation.
type finding struct {
	ID, Impact, Help string
	Nodes            []struct {
		HTML           string `json:"html"`
		FailureSummary string `json:"failureSummary"`
	}
}

// RequireAccessible fails the test for each violation that axe-core finds.
func (t *Tab) RequireAccessible(what string) {
	t.tb.Helper()
	t.requireNothingFound(what, `{resultTypes: ["violations"]}`)
}

// RequireReadableColours checks only the colours. Use it for a page that passed RequireAccessible in another colour
// scheme.
func (t *Tab) RequireReadableColours(what string) {
	t.tb.Helper()
	t.requireNothingFound(what, `{resultTypes: ["violations"], runOnly: {type: "rule", values: ["color-contrast", "link-in-text-block"]}}`)
}

func (t *Tab) requireNothingFound(what, options string) {
	t.tb.Helper()
	t.Run(axe + `; window.axeFound = ""; axe.run(document, ` + options + `).then((r) => { window.axeFound = JSON.stringify(r.violations); })`)
	t.watch("wait for axe on "+what, poll(`() => window.axeFound !== ""`))
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	raw, err := chromedp.Run(ctx, chromedp.Evaluate[string](`window.axeFound`))
	require.NoError(t.tb, err, "read what axe found on %s", what)
	var found []finding
	require.NoError(t.tb, json.Unmarshal([]byte(raw), &found), "decode what axe found on %s", what)
	var out strings.Builder
	for _, f := range found {
		out.WriteString("\n" + f.Impact + " " + f.ID + ": " + f.Help)
		for _, n := range f.Nodes {
			out.WriteString("\n  " + n.HTML + "\n  " + n.FailureSummary)
		}
	}
	assert.Empty(t.tb, out.String(), "accessibility of %s", what)
}

// RequireWhole fails the test for text that is cut off or overlaps its neighbour. The class clip cuts text on purpose.
func (t *Tab) RequireWhole(what string) {
	t.tb.Helper()
	const over = `[...document.querySelectorAll("main :not(.hide, .names-page + h1, .clip, textarea, input, select, svg *)")]
		.filter((e) => e.clientWidth && e.scrollWidth > e.clientWidth + 1).map((e) => e.tagName + "." + e.className + ": " + e.innerText).join("\n")`
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	got, err := chromedp.Run(ctx, chromedp.Evaluate[string](over))
	require.NoError(t.tb, err, "measure %s", what)
	require.Empty(t.tb, got, "wider than its place on %s", what)
}

// AddPasskeys adds a virtual authenticator, which verifies its user and creates and uses passkeys without a prompt.
func (t *Tab) AddPasskeys() {
	t.tb.Helper()
	t.do("add an authenticator", chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		if _, err := cdp.Call(ctx, target, webauthn.Enable, webauthn.EnableParams{}); err != nil {
			return err
		}
		_, err := cdp.Call(ctx, target, webauthn.AddVirtualAuthenticator, webauthn.AddVirtualAuthenticatorParams{Options: &webauthn.VirtualAuthenticatorOptions{
			Protocol: webauthn.AuthenticatorProtocolCtap2, Ctap2version: webauthn.Ctap2versionCtap21, Transport: webauthn.AuthenticatorTransportInternal,
			HasResidentKey: true, HasUserVerification: true, IsUserVerified: true, AutomaticPresenceSimulation: true,
		}})
		return err
	}))
}

// FirstPaint returns the time from the request to the first contentful paint.
func (t *Tab) FirstPaint() time.Duration {
	t.tb.Helper()
	t.watch("wait for the first paint", poll(`() => performance.getEntriesByName("first-contentful-paint").length > 0`))
	return t.timing(`performance.getEntriesByName("first-contentful-paint")[0].startTime`)
}

// Answered returns the time from the request to the server's response.
func (t *Tab) Answered() time.Duration {
	t.tb.Helper()
	return t.timing(`performance.getEntriesByType("navigation")[0].responseEnd`)
}

// Weight returns the bytes transferred for the page and its resources, with an empty cache.
func (t *Tab) Weight() int {
	t.tb.Helper()
	return int(t.number(`["navigation", "resource"].flatMap((k) => performance.getEntriesByType(k)).reduce((n, e) => n + e.encodedBodySize, 0)`))
}

// timing returns a point in the page's load, measured from the request.
func (t *Tab) timing(script string) time.Duration {
	t.tb.Helper()
	return time.Duration(t.number(script) * float64(time.Millisecond))
}

func (t *Tab) number(script string) float64 {
	t.tb.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	n, err := chromedp.Run(ctx, chromedp.Evaluate[float64](script))
	require.NoError(t.tb, err, "read %s", script)
	return n
}
