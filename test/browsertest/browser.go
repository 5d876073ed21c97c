package browsertest

import (
	"context"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// browser is one Chromium for all open tabs. Starting one takes longer than most tests.
var browser struct {
	mu   sync.Mutex
	tabs int
	ctx  context.Context //nolint:containedctx // chromedp keeps the browser in it
	stop func()
}

// share returns the browser, starting it for the first tab. It ends with the last one.
func share(tb testing.TB, path string) context.Context {
	tb.Helper()
	browser.mu.Lock()
	defer browser.mu.Unlock()
	if browser.tabs == 0 {
		start(tb, path)
	}
	browser.tabs++
	tb.Cleanup(func() {
		browser.mu.Lock()
		defer browser.mu.Unlock()
		if browser.tabs--; browser.tabs == 0 {
			browser.stop()
		}
	})
	return browser.ctx
}

func start(tb testing.TB, path string) {
	tb.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("force-color-profile", "srgb"),
		chromedp.Flag("hide-scrollbars", true), chromedp.Flag("disable-gpu", true), chromedp.Flag("lang", "en-US"))
	// Not the test's context, because another test's tab may outlive it.
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, cancel := chromedp.NewContext(allocator)
	browser.ctx, browser.stop = ctx, func() { cancel(); stop() }
	if err := chromedp.Do(ctx); err != nil { // without a deadline, which would end the browser
		browser.stop()
		require.NoError(tb, err, "start %s", path)
	}
}
