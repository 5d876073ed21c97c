package proxy

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
	"countersign/internal/text/jsonedit"
)

// maxLinkedBody is the largest body whose links are rewritten. It is held until it is complete.
const maxLinkedBody = 32 << 20

// bodyLinks points the links in a JSON response at the proxy. It edits only what this client gets, because the address
// depends on the request. The stored response keeps the upstream's links.
type bodyLinks struct {
	// isLink is nil if nothing is rewritten.
	isLink   func(name string) bool
	rewriter *linkRewriter
}

func (h *Handler) bodyLinks(c echo.Context, x *exchange.Exchange, call approvals.Call) bodyLinks {
	upstream, _ := x.Config.Upstream(call.Upstream)
	isLink := preset.API{Preset: upstream.Preset, BaseURL: upstream.BaseURL}.Links(call)
	if isLink == nil || exchange.IsAsync(c.Request().Header) { // the Go transport takes the upstream's URLs
		return bodyLinks{}
	}
	return bodyLinks{isLink: isLink, rewriter: newLinkRewriter(call, h.origins(c, x, call))}
}

func (l bodyLinks) edits(status int, headers []approvals.Header) bool {
	if l.isLink == nil {
		return false
	}
	all := make(http.Header)
	for _, h := range headers {
		all.Add(h.Name, h.Value)
	}
	for name := range strings.SplitSeq(all.Get(callcheck.DroppedResponseHeaders), ", ") {
		all.Add(name, "dropped")
	}
	return preset.Editable(status, all)
}

// rewrite returns anything but one complete document unchanged.
func (l bodyLinks) rewrite(body []byte) []byte {
	if !jsontext.Value(body).IsValid(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)) {
		return body
	}
	out, _ := io.ReadAll(jsonedit.ReplaceStrings(bytes.NewReader(body), l.isLink, l.link)) // it is valid, and in memory
	return out
}

// link rewrites a URL below the upstream's base URL, and keeps its template (RFC 6570). A path that the proxy refuses is
// rewritten too: an error is better than a key that reaches the upstream.
func (l bodyLinks) link(target string) string {
	r := l.rewriter
	end := strings.IndexAny(target+"?", "{?#")
	to, err := url.Parse(target[:end])
	if err != nil || r.called == nil || !r.atUpstream(to) || to.User != nil {
		return target
	}
	path, below := strings.CutPrefix(to.EscapedPath(), r.basePath)
	isSibling := path != "" && path[0] != '/'
	if !below || isSibling || slices.Contains(strings.Split(to.Path, "/"), "..") {
		return target
	}
	return r.origin + r.prefix + path + target[end:]
}

// linkSink rewrites the links of a response on its way to next.
type linkSink struct {
	links bodyLinks
	next  gate.Sink
}

// Head implements [gate.Sink].
func (s linkSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	if !s.links.edits(status, headers) {
		return s.next.Head(status, headers, length)
	}
	return &linkWriter{links: s.links, next: s.next.Head(status, headers, -1)}
}

// linkWriter holds a body until it is complete.
type linkWriter struct {
	links    bodyLinks
	next     io.Writer
	held     []byte
	tooLarge bool
}

func (w *linkWriter) Write(p []byte) (int, error) {
	w.held = append(w.held, p...)
	w.tooLarge = w.tooLarge || len(w.held) > maxLinkedBody
	if !w.tooLarge {
		return len(p), nil
	}
	_, err := w.next.Write(w.held)
	w.held = nil
	return len(p), err
}

// Complete implements [egress.Completer].
func (w *linkWriter) Complete() {
	_, err := w.next.Write(w.links.rewrite(w.held))
	if c, ok := w.next.(interface{ Complete() }); ok && err == nil {
		c.Complete()
	}
}
