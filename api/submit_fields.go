package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/problem"
	"countersign/policy"
)

// callback validates a submit's callback and requires a verified endpoint.
func (o operations) callback(ctx context.Context, x *exchange, c *CallbackRequest) (*approvals.Callback, error) {
	out, endpoint, err := o.callbackOf(x.caller, c)
	if out == nil || err != nil {
		return nil, err
	}
	return out, o.checkVerified(ctx, x, endpoint, c.URL)
}

// callbackOf validates a callback's URL and events. It returns nil if there is no callback. Origins are compared after
// parsing, never as string prefixes.
func (o operations) callbackOf(caller policy.Caller, c *CallbackRequest) (*approvals.Callback, policy.Endpoint, error) {
	if c == nil {
		return nil, policy.Endpoint{}, nil
	}
	origin, err := o.checkCallback(c.URL)
	if err != nil {
		return nil, policy.Endpoint{}, problem.List(problem.CallbackRefused, []problem.Item{problem.At("#/callback/url", err)})
	}
	endpoint, listed := caller.Endpoint(origin)
	if !listed {
		return nil, policy.Endpoint{}, problem.List(problem.CallbackRefused, []problem.Item{{
			Pointer: "#/callback/url", Detail: "the URL is not under a callback origin of this caller",
		}})
	}
	out := &approvals.Callback{URL: c.URL, Payload: endpoint.Payload}
	for i, e := range c.Events {
		if !slices.Contains(approvals.CallbackEvents(), e) {
			return nil, policy.Endpoint{}, problem.List(problem.ValidationFailed, []problem.Item{{
				Pointer: fmt.Sprintf("#/callback/events/%d", i), Detail: unknownEvent(e),
			}})
		}
		if !slices.Contains(out.Events, e) {
			out.Events = append(out.Events, e)
		}
	}
	return out, endpoint, nil
}

func unknownEvent(e approvals.EventType) string {
	detail := "there is no event " + problem.Quote(string(e))
	known := make([]string, 0, len(approvals.CallbackEvents()))
	for _, k := range approvals.CallbackEvents() {
		known = append(known, string(k))
	}
	if near := problem.Nearest(string(e), known); near != "" {
		detail += " (did you mean " + problem.Quote(near) + "?)"
	}
	return detail
}

// checkAnnotations validates the justification and metadata, and resolves on_behalf_of. The domain enforces the same
// limits; checking here adds the JSON pointers.
func checkAnnotations(dir approvals.Directory, body SubmitRequest) (person string, err error) {
	var items []problem.Item
	note := func(pointer, why string) {
		if why != "" && len(items) < problem.MaxItems {
			items = append(items, problem.Item{Pointer: problem.Truncate(pointer, problem.MaxEcho), Detail: why})
		}
	}
	note("#/justification", checkRunes(body.Justification, approvals.MaxJustification))
	if n := len(body.Metadata); n > approvals.MaxMetadataKeys {
		items = append(items, problem.Item{
			Pointer: "#/metadata", Detail: fmt.Sprintf("has %d keys, at most %d are allowed", n, approvals.MaxMetadataKeys),
		})
	}
	for _, k := range slices.Sorted(maps.Keys(body.Metadata)) {
		pointer := "#/metadata/" + problem.EscapePointer(k)
		note(pointer, checkText(k, approvals.MaxMetadataKey))
		note(pointer, checkText(body.Metadata[k], approvals.MaxMetadataValue))
	}
	person, known := policy.PersonOf(dir, body.OnBehalfOf)
	if !known {
		items = append(items, unknownPerson())
	}
	if len(items) > 0 {
		return "", problem.List(problem.ValidationFailed, items[:min(len(items), problem.MaxItems)])
	}
	return person, nil
}

func unknownPerson() problem.Item {
	return problem.Item{Pointer: "#/on_behalf_of", Detail: "must be the name or e-mail address of a configured person"}
}

// checkRunes is checkText with a limit in characters.
func checkRunes(s string, limit int) string {
	if n := utf8.RuneCountInString(s); n > limit {
		return fmt.Sprintf("is %d characters long, at most %d are allowed", n, limit)
	}
	return checkText(s, limit*utf8.UTFMax)
}

func checkText(s string, limit int) string {
	switch {
	case len(s) > limit:
		return fmt.Sprintf("is %d bytes long, at most %d are allowed", len(s), limit)
	case !utf8.ValidString(s):
		return "is not valid UTF-8"
	case strings.ContainsRune(s, 0):
		return "has a NUL character"
	}
	return ""
}
