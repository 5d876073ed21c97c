package api

import (
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/story"
)

// acceptJSON refuses requests that do not accept JSON (RFC 9110 section 12.5.1).
func acceptJSON(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if !asksRaw(c) && !accepts(c.Request().Header.Get("Accept"), "application", "json") {
			return problem.New(problem.NotAcceptable, "this endpoint offers only application/json; change the Accept header")
		}
		return next(c)
	}
}

// accepts reports whether an Accept header admits a media type. The most specific range decides. Malformed ranges are
// skipped, and a header without a valid range admits everything.
func accepts(header, typ, subtype string) bool {
	best, admitted, readable := -1, true, false
	for part := range strings.SplitSeq(header, ",") {
		media, params, err := mime.ParseMediaType(part)
		if err != nil {
			continue
		}
		if !readable {
			readable, admitted = true, false
		}
		if s := specificity(media, typ, subtype); s > best {
			best, admitted = s, quality(params["q"]) > 0
		}
	}
	return admitted
}

// namedQuality returns the quality that an Accept header gives a media type by its exact name, or -1.
func namedQuality(header, typ, subtype string) float64 {
	best := -1.0
	for part := range strings.SplitSeq(header, ",") {
		media, params, err := mime.ParseMediaType(part)
		if err == nil && specificity(media, typ, subtype) == 2 {
			best = max(best, quality(params["q"]))
		}
	}
	return best
}

func specificity(media, typ, subtype string) int {
	switch media {
	case typ + "/" + subtype:
		return 2
	case typ + "/*":
		return 1
	case "*/*":
		return 0
	}
	return -1
}

func quality(q string) float64 {
	if q == "" {
		return 1
	}
	f, err := strconv.ParseFloat(q, 64)
	if err != nil {
		return 0
	}
	return f
}

// etag is the strong entity tag of a version.
func etag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// ticketTag is the entity tag of a ticket: its version, and the number of its findings if it has any.
func ticketTag(t approvals.Ticket) string {
	if n := story.Findings(t); n > 0 {
		return fmt.Sprintf(`"%d.%d"`, t.Version, n)
	}
	return etag(t.Version)
}

// etags is a parsed If-Match or If-None-Match. The zero value is an absent header.
type etags struct {
	given bool
	any   bool
	tags  []string
}

// parseETags reads a list of entity tags (RFC 9110 section 8.8.3).
func parseETags(name, header string) (etags, error) {
	if header == "" {
		return etags{}, nil
	}
	if strings.TrimSpace(header) == "*" {
		return etags{given: true, any: true}, nil
	}
	out := etags{given: true}
	for part := range strings.SplitSeq(header, ",") {
		tag := strings.TrimSpace(part)
		if tag == "" {
			continue
		}
		opaque := strings.TrimPrefix(tag, "W/")
		if len(opaque) < 2 || opaque[0] != '"' || opaque[len(opaque)-1] != '"' {
			return etags{}, badHeader(name, `must be "*" or a list of quoted entity tags`)
		}
		out.tags = append(out.tags, tag)
	}
	return out, nil
}

// has reports whether the header matches tag, with the weak comparison of If-None-Match.
func (e etags) has(tag string) bool {
	return e.any || slices.ContainsFunc(e.tags, func(t string) bool { return strings.TrimPrefix(t, "W/") == tag })
}

// strong compares as If-Match does. A client may have made its tag from the version, or have it from a poll for some fields.
func (e etags) strong(t approvals.Ticket) bool {
	matches := func(tag string) bool { return wholeTag(tag) == ticketTag(t) || tag == etag(t.Version) }
	return e.any || slices.ContainsFunc(e.tags, matches)
}

func badHeader(name, detail string) *problem.Error {
	return problem.List(problem.InvalidHeader, []problem.Item{{Header: http.CanonicalHeaderKey(name), Detail: name + " " + detail}})
}
