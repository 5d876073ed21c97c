package proxy

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sort"
	"strings"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
)

// DroppedHeaders names the request headers that were not sent to the upstream.
const DroppedHeaders = "Countersign-Dropped-Headers"

// Why an unlisted header is refused rather than dropped.
const (
	describesBody  = "says how to read the body"
	isPrecondition = "makes the call depend on a condition"
	isSelector     = "selects an account, a target, a version of an object or a mode"
	isKey          = "keeps the upstream from acting twice"
	readByRule     = "is read by the condition of a rule"
	hasMeaning     = "has a meaning for this API"
	isSigned       = "is signed by the client"
	isCredential   = "looks like a credential, which no wildcard matches" //nolint:gosec // a message, not a secret
)

var (
	preconditionHeaders = []string{"if-match", "if-none-match", "if-range", "if-unmodified-since"}
	bodyHeaders         = []string{"content-encoding", "content-range", "content-type"}
	// consumedHeaders are addressed to Countersign or frame the request. They are not reported as dropped.
	consumedHeaders = []string{"authorization", "connection", "content-length", "expect", "keep-alive"}
)

// RefusedNames lists the headers that are refused unless the upstream accepts them, in lower case. A final star marks a prefix.
func RefusedNames() []string {
	return slices.Concat(callcheck.SensitiveNames(), preconditionHeaders, bodyHeaders)
}

// HeaderFilter decides which headers of one proxied request become part of the call.
type HeaderFilter struct {
	Allowed callcheck.Allowlist
	// ReadByRules are the headers that the upstream's rules read, in lower case.
	ReadByRules []string
	// KeyHeaders may carry the client's Countersign key, so they are never part of the call.
	KeyHeaders []string
	// Signed are the headers that the client's SigV4 signature covers, in lower case.
	Signed []string
	// Preset is the upstream's preset, or "".
	Preset  string
	Method  string
	HasBody bool
}

// Filtered is the result of a HeaderFilter. Each list is sorted by name.
type Filtered struct {
	Kept, Dropped []approvals.Header
	Refused       []Refusal
}

// Refusal is a header that makes the request fail, and the reason.
type Refusal struct {
	Header string
	Err    error
}

// Apply keeps the headers that the upstream accepts, on one line each. Of the others it refuses
// those that would make this a different call, and drops the rest.
func (f HeaderFilter) Apply(r *http.Request) Filtered {
	var out Filtered
	hop := connectionNames(r.Header)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		lines := r.Header[name]
		h, consumed := callHeader(name, lines)
		if consumed || slices.Contains(f.KeyHeaders, h.Name) {
			continue
		}
		var err error
		forwarded := f.Allowed.Accepts(name) && !callcheck.Forbidden(name)
		describesJSON := f.HasBody && h == callcheck.JSONContentType()
		keep := forwarded || describesJSON
		switch {
		case !keep:
			err = f.refusal(h)
		case len(lines) > 1 && !callcheck.Repeatable(name):
			err = errors.New("is given more than once")
		case hop[strings.ToLower(name)]:
			err = errors.New("is part of the call, so it must not be named in Connection")
		}
		switch {
		case err != nil:
			out.Refused = append(out.Refused, Refusal{h.Name, err})
		case keep:
			out.Kept = append(out.Kept, h)
		default:
			out.Dropped = append(out.Dropped, h)
		}
	}
	if len(r.Trailer) > 0 {
		out.Refused = append(out.Refused, Refusal{"Trailer", errors.New(callcheck.Sensitive("Trailer"))})
	}
	return out
}

// callHeader joins the lines of a header and removes what is addressed to Countersign. Consumed means that nothing is left.
func callHeader(name string, lines []string) (h approvals.Header, consumed bool) {
	h = approvals.Header{Name: http.CanonicalHeaderKey(name), Value: strings.Join(lines, ", ")}
	if h.Name == "Prefer" {
		h.Value = WithoutWait(h.Value)
		return h, h.Value == ""
	}
	return h, exchange.IsOwn(name) || slices.Contains(consumedHeaders, strings.ToLower(name))
}

// refusal says why a header that the upstream does not accept cannot be dropped. It returns nil if it can.
func (f HeaderFilter) refusal(h approvals.Header) error {
	name := callcheck.Normalize(h.Name)
	switch {
	case name == "upgrade" && h.Value == "h2c":
		return nil // Java's client offers this on every plain HTTP request; it may be ignored (RFC 9110 section 7.8)
	case f.Allowed.IsReplaced(h.Name):
		return nil // rules read the value that is sent
	case f.Allowed.Ignores(h.Name) && !f.readByRule(name):
		return nil
	case f.Allowed.IsCredential(name):
		return errors.New("carries the upstream's credential, which Countersign adds itself; leave it out")
	case callcheck.Sensitive(name) != "":
		return errors.New(callcheck.Sensitive(name))
	case callcheck.Forbidden(name):
		return nil // no setting could admit it, so neither a rule nor the upstream ever sees it
	}
	if why := f.changesCall(name); why != "" {
		return unlistedHeader(h.Name, why)
	}
	return nil
}

func unlistedHeader(name, why string) error {
	return fmt.Errorf("%s, so it cannot be dropped. Add %s to the upstream's request_headers, or leave it out", why, strings.ToLower(name))
}

// changesCall says why the call would be a different one without the header, or returns "".
func (f HeaderFilter) changesCall(name string) string {
	switch {
	case f.readByRule(name):
		return readByRule
	case slices.Contains(preconditionHeaders, name) && !f.onlySavesTransfer(name):
		return isPrecondition
	case slices.Contains(bodyHeaders, name) && f.HasBody:
		return describesBody
	case callcheck.LooksLikeCredential(name) && callcheck.MatchesWildcard(f.Allowed.Names, name):
		return isCredential
	case approvals.IsKeyHeader(name, "") && name != "idempotency-key": // the gate honours that one itself
		return isKey
	case callcheck.Selector(name):
		return isSelector
	case callcheck.Listed(preset.Named(f.Preset).RequestHeaders, name):
		return hasMeaning
	case slices.ContainsFunc(f.Signed, func(signed string) bool { return callcheck.Normalize(signed) == name }):
		return isSigned
	}
	return ""
}

func (f HeaderFilter) readByRule(name string) bool {
	return slices.ContainsFunc(f.ReadByRules, func(read string) bool { return callcheck.Normalize(read) == name })
}

// onlySavesTransfer reports whether dropping a precondition just yields the whole response.
func (f HeaderFilter) onlySavesTransfer(name string) bool {
	revalidates := name == "if-none-match" && (f.Method == http.MethodGet || f.Method == http.MethodHead)
	rangeDropped := name == "if-range" && !f.Allowed.Accepts("Range")
	return revalidates || rangeDropped
}

// DecidingHeader refuses a dropped header with which the rules would decide differently. It is for
// conditions that compute header names, where the names they read are not known in advance.
func DecidingHeader(call approvals.Call, dropped []approvals.Header, plan func(approvals.Call) approvals.Plan) []Refusal {
	dropped = slices.DeleteFunc(slices.Clone(dropped), func(h approvals.Header) bool { return callcheck.Forbidden(h.Name) })
	if len(dropped) == 0 {
		return nil
	}
	without := plan(call)
	differs := func(last int) bool {
		with := call
		with.Headers = slices.Concat(call.Headers, dropped[:last+1])
		p := plan(with)
		return p.Rule != without.Rule || p.Action != without.Action || !slices.Equal(p.Rules, without.Rules)
	}
	if !differs(len(dropped) - 1) {
		return nil
	}
	name := dropped[sort.Search(len(dropped)-1, differs)].Name
	return []Refusal{{name, unlistedHeader(name, readByRule)}}
}

// DroppedNames is the value of DroppedHeaders.
func DroppedNames(dropped []approvals.Header) string {
	var names []string
	for _, h := range dropped {
		names = append(names, h.Name)
	}
	return callcheck.JoinNames(names)
}

// connectionNames returns the headers that Connection names, in lower case.
func connectionNames(h http.Header) map[string]bool {
	out := make(map[string]bool)
	for _, line := range h.Values("Connection") {
		for name := range strings.SplitSeq(line, ",") {
			out[strings.ToLower(strings.TrimSpace(name))] = true
		}
	}
	return out
}

// WithoutWait removes wait from a Prefer header: Countersign does the waiting.
func WithoutWait(value string) string {
	var kept []string
	for _, part := range splitList(value) {
		if part != "" && !aboutWait(part) {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, ", ")
}

// PreferredWait returns the first wait preference of a request, or "".
func PreferredWait(h http.Header) string {
	for _, part := range splitList(strings.Join(h.Values("Prefer"), ", ")) {
		if aboutWait(part) {
			return part
		}
	}
	return ""
}

func aboutWait(preference string) bool {
	name, _, _ := strings.Cut(preference, ";")
	name, _, _ = strings.Cut(name, "=")
	return strings.EqualFold(strings.TrimSpace(name), "wait")
}

// splitList splits a list at its commas, except those in quotes (RFC 9110 section 5.6.4).
func splitList(value string) []string {
	var out []string
	for value != "" {
		var element string
		element, value = cutElement(value)
		out = append(out, strings.TrimSpace(element))
	}
	return out
}

// cutElement cuts a list at its first comma that is not in quotes.
func cutElement(value string) (element, rest string) {
	quoted := false
	for i := 0; i < len(value); i++ {
		switch {
		case value[i] == '\\' && quoted:
			i++
		case value[i] == '"':
			quoted = !quoted
		case value[i] == ',' && !quoted:
			return value[:i], value[i+1:]
		}
	}
	return value, ""
}
