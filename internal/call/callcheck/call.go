// Package callcheck decides whether a call can be sent as it is written. The API, the proxy, the console, the policy
// commands and the executor all use it, so they refuse the same calls. Every function is pure.
package callcheck

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
)

// Part names a part of a call, as the JSON of a submit does.
type Part string

// The parts that Call checks.
const (
	PartPath    Part = "path"
	PartQuery   Part = "query"
	PartHeaders Part = "headers"
)

// Problem is one reason why a call is refused.
type Problem struct {
	Part Part
	// Header is the name of the header, if the problem concerns just one.
	Header string
	Err    error
}

// String describes the problem in one sentence.
func (p Problem) String() string {
	if p.Header == "" || errors.Is(p.Err, ErrRefused) {
		return p.Err.Error()
	}
	return "header " + p.Header + " " + p.Err.Error()
}

// Call returns the reasons why a call is refused before any rule is evaluated.
func Call(call approvals.Call, allowed Allowlist) []Problem {
	var out []Problem
	for _, h := range call.Headers {
		err := Headers([]approvals.Header{h})
		switch {
		case err != nil:
		case allowed.IsReplaced(h.Name):
			err = errors.New("is set by the upstream's set_headers; leave it out")
		case !allowed.Accepts(h.Name) && (h != JSONContentType() || len(call.Body) == 0):
			err = fmt.Errorf("is not in the upstream's request_headers; add it there, or leave it out. This upstream takes: %s", allowed)
		}
		if err != nil {
			out = append(out, Problem{Part: PartHeaders, Header: h.Name, Err: err})
		}
	}
	if len(out) == 0 {
		if err := Headers(call.Headers); err != nil {
			out = append(out, Problem{Part: PartHeaders, Err: err})
		}
	}
	if err := allowed.Paths.Check(call.Path); err != nil {
		out = append(out, Problem{Part: PartPath, Err: err})
	}
	if err := Query(call.Query); err != nil {
		out = append(out, Problem{Part: PartQuery, Err: err})
	} else if allowed.Parameter != "" && HasParameter(call.Query, allowed.Parameter) {
		out = append(out, Problem{Part: PartQuery, Err: fmt.Errorf("the query parameter %s carries the upstream's credential; leave it out", allowed.Parameter)})
	}
	return out
}

// Allowlist says which headers and paths callers may send to one upstream.
type Allowlist struct {
	// Names is the upstream's request_headers.
	Names []string
	// Credentials are the headers that carry the upstream's credentials.
	Credentials []string
	// Replaced are the headers of the upstream's set_headers.
	Replaced []string
	// Parameter is the query parameter that carries the upstream's credential, or "".
	Parameter string
	// Ignored is the upstream's ignore_headers. It overrides Names.
	Ignored []string
	Paths   PathOptions
}

// Accepts reports whether callers may send the header.
func (a Allowlist) Accepts(name string) bool {
	return Listed(a.Names, name) && !a.IsCredential(name) && !a.Ignores(name)
}

// Ignores reports whether the header is noise, which the proxy drops.
func (a Allowlist) Ignores(name string) bool {
	return slices.Contains(a.Ignored, strings.ToLower(name)) || MatchesWildcard(a.Ignored, name)
}

// HookPath returns the path to pass to a CheckCall hook, which knows only the strict default. It returns "/" for a path
// that the upstream's own options accept.
func (a Allowlist) HookPath(path string) string {
	if a.Paths != (PathOptions{}) && a.Paths.Check(path) == nil {
		return "/"
	}
	return path
}

// IsCredential reports whether the header carries one of the upstream's credentials.
func (a Allowlist) IsCredential(name string) bool {
	for _, credential := range a.Credentials {
		if Normalize(credential) == Normalize(name) {
			return true
		}
	}
	return false
}

// IsReplaced reports whether the upstream's set_headers has the header.
func (a Allowlist) IsReplaced(name string) bool {
	return slices.ContainsFunc(a.Replaced, func(set string) bool { return strings.EqualFold(set, name) })
}

// String lists the names for a message.
func (a Allowlist) String() string {
	if len(a.Names) == 0 {
		return "nothing"
	}
	return strings.Join(a.Names, ", ")
}
