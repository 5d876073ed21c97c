package gate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/internal/text/lenient"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// Options are the parts of a submit other than the call.
type Options struct {
	Justification string
	// OnBehalfOf is nil if the submit names no one.
	OnBehalfOf *string
	Metadata   map[string]string
	Callback   *Callback
	// NotBefore is a time as the client wrote it. Supersedes is a ticket id.
	NotBefore, Supersedes string
}

// Callback is where and when a client wants to be called back.
type Callback struct {
	URL    string
	Events []approvals.EventType
}

// CheckOptions makes those checks of a submit's other fields that need no database. It returns
// the person the call is for, and not_before.
func (g *Gate) CheckOptions(ctx context.Context, c *Client, caller policy.Caller, body Options) (person string, notBefore time.Time, err error) {
	if err := c.MaySupersede(body.Supersedes); err != nil {
		return "", time.Time{}, err
	}
	if _, _, err := g.callbackOf(caller, body.Callback); err != nil {
		return "", time.Time{}, err
	}
	notBefore, err = g.schedule(body)
	switch {
	case err != nil:
		return "", time.Time{}, err
	case !notBefore.IsZero() && !notBefore.After(g.Now()):
		return "", time.Time{}, tooLate()
	}
	who, err := g.checkAnnotations(ctx, c, caller, body)
	return who.name, notBefore, err
}

// schedule validates not_before and supersedes, and returns not_before. It does not check that the time is in the
// future.
func (g *Gate) schedule(body Options) (earliest time.Time, err error) {
	var items []problem.Item
	refuse := func(pointer, detail string) { items = append(items, problem.Item{Pointer: pointer, Detail: detail}) }
	if body.NotBefore != "" {
		var valid bool
		earliest, valid = lenient.Time(body.NotBefore)
		switch {
		case !valid || earliest.Year() < 1970:
			refuse("#/not_before", "must be a time with a UTC offset, such as 2026-03-02T22:00:00Z")
		case earliest.After(g.Now().Add(approvals.MaxDelay)):
			refuse("#/not_before", fmt.Sprintf("must be at most %d days ahead", approvals.MaxDelay/(24*time.Hour)))
		}
	}
	if body.Supersedes != "" && !approvals.ValidTicketID(body.Supersedes) {
		refuse("#/supersedes", "is not a ticket id")
	}
	if len(items) > 0 {
		return time.Time{}, problem.List(problem.ValidationFailed, items)
	}
	return earliest.UTC(), nil
}

// Requester returns the stated on_behalf_of, or "".
func (o Options) Requester() string {
	if o.OnBehalfOf == nil {
		return ""
	}
	return *o.OnBehalfOf
}

func tooLate() *problem.Error {
	return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/not_before", Detail: "must be in the future"}})
}

// checkAnnotations validates the justification and metadata, and resolves on_behalf_of. The domain enforces the same
// limits; checking here adds the JSON pointers.
func (g *Gate) checkAnnotations(ctx context.Context, c *Client, caller policy.Caller, body Options) (requester, error) {
	var items []problem.Item
	note := func(pointer, why string) {
		if why != "" && len(items) < problem.MaxItems {
			items = append(items, problem.Item{Pointer: shorten.Bytes(pointer, problem.MaxEcho), Detail: why})
		}
	}
	note("#/justification", CheckRunes(body.Justification, approvals.MaxJustification))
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
	stated := body.Requester()
	if body.OnBehalfOf != nil && strings.TrimSpace(stated) == "" { // often an unset variable, and its person could then approve
		note("#/on_behalf_of", "is empty; name the person, or leave it out")
		stated = ""
	}
	person, err := g.findRequester(ctx, c, caller, stated)
	if err != nil {
		return requester{}, err
	}
	note("#/on_behalf_of", person.refusal)
	if len(items) > 0 {
		return requester{}, problem.List(problem.ValidationFailed, items[:min(len(items), problem.MaxItems)])
	}
	return person, nil
}

// CheckRunes says why a text cannot be stored or is over a limit in characters. It returns "" for a good one.
func CheckRunes(s string, limit int) string {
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
