// Package browsertest drives pages in a real, headless Chromium. It clicks only visible elements, and can save
// screenshots.
package browsertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// timeout bounds each wait for a page. It is long because the machine may be busy, and a passing test does not wait for
// it.
const timeout = 60 * time.Second

// Tab is an isolated browser context. Its methods wait for the element they need, and fail the test if it does not
// appear.
type Tab struct {
	tb  testing.TB
	ctx context.Context //nolint:containedctx // chromedp keeps the tab in it
}

// Size is a viewport in CSS pixels. Dark selects the dark colour scheme.
type Size struct {
	Width, Height int
	Dark          bool
}

// Open opens an address in a tab that closes with the test. Without Chromium it skips the test; scripts/ensure-chromium
// installs one.
func Open(tb testing.TB, url string, size Size) *Tab {
	tb.Helper()
	path := find()
	if path == "" {
		tb.Skipf("SKIPPED, NOT TESTED: no Chromium on this machine; scripts/ensure-chromium says how to get one")
	}
	ctx, cancel := chromedp.NewContext(share(tb, path), chromedp.WithNewBrowserContext())
	tb.Cleanup(cancel)
	t := &Tab{tb: tb, ctx: ctx}
	require.NoError(tb, chromedp.Do(ctx), "open a tab") // without a deadline, which would end the tab
	scale := 1.0
	if size.Width > 0 && size.Width < 500 {
		scale = 2 // a phone
	}
	t.do("be of a size", chromedp.EmulateViewport(int64(cmp.Or(size.Width, 1280)), int64(cmp.Or(size.Height, 860)), chromedp.EmulateScale(scale)))
	t.do("be looked at", call(emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true}))
	if size.Dark {
		t.do("be dark", call(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}},
		}))
	}
	t.do("open "+url, chromedp.Navigate(url))
	return t
}

// call is a DevTools command whose result is not needed.
func call[P any](command cdp.Command[P, cdp.Empty], params P) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, command, params)
		return err
	})
}

// find returns the path of a Chromium, "" for none. It prefers the headless shell, which needs less processor time.
func find() string {
	for _, name := range []string{os.Getenv("CHROMIUM"), "chromium-headless-shell", "chromium", "chromium-browser", "google-chrome-stable", "google-chrome"} {
		if path, err := exec.LookPath(name); name != "" && err == nil {
			return path
		}
	}
	return ""
}

func (t *Tab) do(what string, actions ...chromedp.Action[chromedp.Void]) {
	t.tb.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	err := chromedp.Do(ctx, actions...)
	for err != nil && ctx.Err() == nil && strings.Contains(err.Error(), "Could not find node") { // the page was rendered again in between
		err = chromedp.Do(ctx, actions...)
	}
	t.require(what, err)
}

// watch waits for a condition, and continues across navigations.
func (t *Tab) watch(what string, sight chromedp.Action[chromedp.Void]) {
	t.tb.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	err := chromedp.Do(ctx, sight)
	for err != nil && ctx.Err() == nil && left(err) {
		err = chromedp.Do(ctx, sight)
	}
	t.require(what, err)
}

// left reports whether an error was caused by a navigation.
func left(err error) bool {
	for _, words := range []string{"navigated or closed", "context was destroyed", "Cannot find context", "Not attached to an active page", "Cannot find execution context"} {
		if strings.Contains(err.Error(), words) {
			return true
		}
	}
	return false
}

// require fails the test on an error, with a screenshot and the end of the page's text.
func (t *Tab) require(what string, err error) {
	t.tb.Helper()
	if err != nil {
		t.picture(cmp.Or(os.Getenv("SCREENSHOTS"), filepath.Join(root(), "out", "screenshots")), "failed-"+filepath.Base(t.tb.Name()))
		page := []rune(t.text("body"))
		require.NoError(t.tb, err, "%s; the page ends:\n%s", what, string(page[max(0, len(page)-3000):]))
	}
}

// Go opens another address in the tab.
func (t *Tab) Go(url string) {
	t.tb.Helper()
	t.do("go to "+url, chromedp.Navigate(url))
}

// A selector is CSS, or XPath where it begins with "//".

// Click clicks the first visible element of a CSS selector, in its middle, as a mouse does.
func (t *Tab) Click(selector string) {
	t.tb.Helper()
	t.do("click "+selector, chromedp.ScrollIntoView(chromedp.CSS(selector)), chromedp.Click(chromedp.CSS(selector), chromedp.NodeVisible))
}

// Reach clicks an element until another one appears. Use it where the page may be rendered again during the click.
func (t *Tab) Reach(selector, until string) {
	t.tb.Helper()
	const step = `(sel, until) => { if (document.querySelector(until)) return true; document.querySelector(sel)?.click(); return false; }`
	t.watch("reach "+until, poll(step, selector, until))
}

// Press clicks the button with a label, below an element given as XPath. It repeats a click that missed because the
// page changed under the pointer. It never repeats a click that arrived.
func (t *Tab) Press(within, label string) {
	t.tb.Helper()
	const watch = `(label, path) => {
		if (document.readyState !== "complete" || !document.evaluate(path, document, null, 9, null).singleNodeValue) return false;
		window.pressArrived = false; document.addEventListener("click", (e) => {
		const b = e.target.closest("button"); if (b && b.innerText.trim().replace(/\s+/g, " ") === label) window.pressArrived = true;
	}, {capture: true, once: true}); return true; }`
	button := fmt.Sprintf(`%s//button[normalize-space(.)=%q]`, within, label)
	path := chromedp.Search(button)
	for try := 1; ; try++ {
		t.watch("watch for a press of "+label, poll(watch, label, button)) // on the page that has the button
		t.do("press "+label, chromedp.ScrollIntoView(path), chromedp.Click(path, chromedp.NodeVisible))
		if t.arrived() {
			return
		}
		if try == 20 {
			t.require("press "+label, errors.New("the click does not reach the button"))
		}
	}
}

// arrived reports whether the last click reached its button, even if it led to another page.
func (t *Tab) arrived() bool {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	got, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`window.pressArrived !== false`))
	if err != nil && left(err) {
		return true
	}
	t.require("check the press", err)
	return got
}

// Type types into the first visible element of a selector.
func (t *Tab) Type(selector, text string) {
	t.tb.Helper()
	t.do("type into "+selector, chromedp.SendKeys(chromedp.CSS(selector), text, chromedp.NodeVisible))
}

// find1 is JavaScript that finds the first element of a selector.
const find1 = `(sel.startsWith("//") ? document.evaluate(sel, document, null, 9, null).singleNodeValue : document.querySelector(sel))`

// Clear empties an input as a person would, by selecting all of it.
func (t *Tab) Clear(selector string) {
	t.tb.Helper()
	const selected = `(sel) => { const n = document.querySelector(sel); n?.select(); return !!n; }`
	t.watch("select the text of "+selector, poll(selected, selector))
	t.Type(selector, "\b")
}

// Await waits until the visible text of a selector's first element contains all the words, and returns the text.
func (t *Tab) Await(selector string, words ...string) string {
	t.tb.Helper()
	const holds = `(sel, words) => { const n = ` + find1 + `; return !!n && words.every((w) => n.innerText.includes(w)); }`
	t.watch(fmt.Sprintf("wait for %q in %s", words, selector), poll(holds, selector, words))
	return t.text(selector)
}

// AwaitNone waits until the page and its scripts have loaded, and a selector matches nothing visible.
func (t *Tab) AwaitNone(selector string) {
	t.tb.Helper()
	const gone = `(sel) => document.readyState === "complete" && [...document.querySelectorAll(sel)].every((n) => n.getClientRects().length === 0)`
	t.watch("wait until there is no "+selector, poll(gone, selector))
}

func poll(function string, args ...any) chromedp.Action[chromedp.Void] {
	return ignore(chromedp.PollFunction[bool](function, chromedp.WithPollingArgs(args...), chromedp.WithPollingTimeout(timeout),
		chromedp.WithPollingInterval(20*time.Millisecond)))
}

// ignore runs an action and discards its result.
func ignore[T any](a chromedp.Action[T]) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := a(ctx, target)
		return err
	})
}

// text returns an element's current text, or "".
func (t *Tab) text(selector string) string {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	out, err := chromedp.Run(ctx, chromedp.Evaluate[string](fmt.Sprintf(`(sel => %s?.innerText || "")(%q)`, find1, selector)))
	if err != nil {
		return err.Error()
	}
	return out
}

// Attribute returns the value of an element's attribute.
func (t *Tab) Attribute(selector, name string) string {
	t.tb.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	out, err := chromedp.Run(ctx, chromedp.Evaluate[string](fmt.Sprintf(`((sel, name) => %s?.getAttribute(name) || "")(%q, %q)`, find1, selector, name)))
	require.NoError(t.tb, err, "read %s of %s", name, selector)
	return out
}

// Run runs JavaScript in the page.
func (t *Tab) Run(script string) {
	t.tb.Helper()
	t.do("run "+script, ignore(chromedp.Evaluate[bool](script+"; true")))
}

// Screenshot writes the viewport to NAME.png in the directory that SCREENSHOTS names. It does nothing if that is unset.
func (t *Tab) Screenshot(name string) {
	t.tb.Helper()
	if dir := os.Getenv("SCREENSHOTS"); dir != "" {
		t.picture(dir, name)
	}
}

func (t *Tab) picture(dir, name string) {
	t.tb.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	image, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err != nil {
		t.tb.Logf("no screenshot %s: %v", name, err)
		return
	}
	path := filepath.Join(dir, name+".png")
	require.NoError(t.tb, os.MkdirAll(dir, 0o755))          //nolint:gosec // screenshots are not secret
	require.NoError(t.tb, os.WriteFile(path, image, 0o644)) //nolint:gosec // screenshots are not secret
	t.tb.Logf("screenshot: %s", path)
}

// root returns the module's directory.
func root() string {
	dir, err := os.Getwd()
	if err != nil {
		return "."
	}
	for d := dir; d != filepath.Dir(d); d = filepath.Dir(d) {
		if _, err := os.Stat(filepath.Join(d, "go.mod")); err == nil {
			return d
		}
	}
	return dir
}
