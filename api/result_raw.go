package api

import (
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/proxy"
	"countersign/approvals"
)

// rawResultExcluded are upstream headers that a client would apply to Countersign's own response. The JSON form of the
// result has them.
var rawResultExcluded = map[string]bool{
	"etag": true, "cache-control": true, "x-request-id": true, "content-disposition": true, "content-digest": true,
	"repr-digest": true, "content-length": true, "date": true, "vary": true, "set-cookie": true, "asyncresult": true,
	"content-security-policy": true, "content-security-policy-report-only": true, "x-content-type-options": true,
	"strict-transport-security": true, "www-authenticate": true, "refresh": true, "clear-site-data": true, "link": true, "retry-after": true,
	"ratelimit": true, "ratelimit-policy": true, "access-control-allow-origin": true, "access-control-allow-credentials": true,
}

// writeRawResult writes the upstream's body and its describing headers. The body is untrusted, so browsers are told to run
// nothing, and to display only JSON and plain text.
func writeRawResult(w http.ResponseWriter, r approvals.Result, tag string) error {
	h := make(http.Header)
	for _, f := range r.Headers {
		if proxy.Forwardable(f.Name) && !rawResultExcluded[strings.ToLower(f.Name)] {
			h.Add(f.Name, f.Value)
		}
	}
	if len(h.Values("Content-Type")) != 1 || h.Get("Content-Type") == "" { // with two values, clients differ in which they use
		h.Set("Content-Type", "application/octet-stream")
	}
	if !safeInline(h.Get("Content-Type")) {
		h.Set("Content-Disposition", "attachment")
	}
	sum := sha256.Sum256(r.Body)
	h.Set("Content-Digest", "sha-256=:"+base64.StdEncoding.EncodeToString(sum[:])+":")
	h.Set("Content-Length", strconv.Itoa(len(r.Body)))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("Cache-Control", "private, no-cache")
	h["AsyncResult"] = []string{strconv.Itoa(r.Status)}
	h["ETag"] = []string{tag}
	if r.Truncated {
		h.Set("Countersign-Truncated", "true")
	}
	maps.Copy(w.Header(), h)
	w.WriteHeader(http.StatusOK)
	_, err := w.Write(r.Body)
	return err
}

// asksRaw reports whether the request is for a raw result, which can have any media type.
func asksRaw(c echo.Context) bool {
	return c.Path() == "/v1/tickets/:id/result" && c.QueryParam("raw") == "true"
}

// safeInline reports whether a browser can display the media type without running anything.
func safeInline(contentType string) bool {
	media, _, err := mime.ParseMediaType(contentType)
	return err == nil && (media == "application/json" || media == "text/plain" || strings.HasSuffix(media, "+json"))
}

// rawTag returns the ETag of the raw result, which must differ from that of the JSON form.
func rawTag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `-raw"` }

// lists reports whether If-None-Match names the tag explicitly. "*" does not count.
func (e etags) lists(tag string) bool {
	for _, t := range e.tags {
		if strings.TrimPrefix(t, "W/") == tag {
			return true
		}
	}
	return false
}
