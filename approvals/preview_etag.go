package approvals

import (
	"regexp"
	"slices"
	"strings"
)

// strongETag matches one strong entity tag in ASCII. If-Match never matches a weak one.
var strongETag = regexp.MustCompile(`^"[!#-~]*"$`)

// AddedIfMatch returns the preview's ETag if the call is sent with it as If-Match, and otherwise "". The caller's own
// If-Match is part of what was approved, so it is never replaced.
func (t Ticket) AddedIfMatch() string {
	if t.Preview == nil || t.Plan.Preview == nil || t.Plan.Preview.NoIfMatch || !strongETag.MatchString(t.Preview.ETag) || len(t.ownIfMatch()) > 0 {
		return ""
	}
	return t.Preview.ETag
}

func (t Ticket) ownIfMatch() (values []string) {
	for _, h := range t.Call.Headers {
		if strings.EqualFold(h.Name, "If-Match") {
			values = append(values, h.Value)
		}
	}
	return values
}

// PreviewNote tells approvers in one sentence whether the call fails if the object changes after its preview. It is ""
// if [Ticket.ShownPreview] is nil.
func (t Ticket) PreviewNote() string {
	const unguarded = "The call is sent even if the object changes first: "
	p, own := t.ShownPreview(), t.ownIfMatch()
	switch {
	case p == nil:
		return ""
	case t.CreatesObject():
		return "The upstream has no such object yet (404). The call is sent even if one is created first."
	case t.AddedIfMatch() != "", strongETag.MatchString(p.ETag) && slices.Equal(own, []string{p.ETag}):
		return "The call is sent with If-Match, so it fails if the object changes first."
	case len(own) > 0:
		return "The caller's own If-Match is sent. It does not tie the call to this preview."
	case t.Plan.Preview.NoIfMatch:
		return unguarded + "the rule turns If-Match off."
	case p.ETag != "":
		return unguarded + "its ETag is not a strong one."
	}
	return unguarded + "there is no ETag."
}
