package proxy

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sort"
	"strings"

	"countersign/api/exchange"
	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
)

// DroppedHeaders names the request headers that were not sent to the upstream.
const DroppedHeaders = "Countersign-Dropped-Headers"

// consumedHeaders are addressed to Countersign or frame the request. They are not reported as dropped.
var consumedHeaders = []string{"authorization", "connection", "content-length", "expect", "keep-alive"}

var errReadByRule = errors.New("is read by the condition of a rule, so it cannot be dropped. Add it to the upstream's request_headers, or leave it out")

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
// those that may matter to the upstream, and drops the rest.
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
			err = f.refusal(r, h, hop[strings.ToLower(name)])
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
// hop means that Connection names the header.
func (f HeaderFilter) refusal(r *http.Request, h approvals.Header, hop bool) error {
	name := callcheck.Normalize(h.Name)
	readByRule := hasName(f.ReadByRules, name)
	offersCodings := name == "te" && (hop || h.Value == "trailers") // as Akamai and Firefox do
	droppable := f.Allowed.Ignores(h.Name) || offersCodings || f.saysNothing(r, name, h.Value)
	switch {
	case f.Allowed.IsReplaced(h.Name):
		return nil // rules read the value that is sent
	case droppable && !readByRule:
		return nil
	case f.Allowed.IsCredential(name):
		return errors.New("carries the upstream's credential, which Countersign adds itself; leave it out")
	case callcheck.Sensitive(name) != "":
		return fmt.Errorf("%s. If your ingress adds it, drop it with the upstream's ignore_headers: [preset, %s]", callcheck.Sensitive(name), strings.ToLower(h.Name))
	case callcheck.Forbidden(name):
		return nil // no setting could admit it, so neither a rule nor the upstream ever sees it
	case readByRule:
		return errReadByRule
	case callcheck.Noise(name), hop, !f.mayMatter(name):
		return nil
	}
	entry := strings.ToLower(h.Name)
	return fmt.Errorf("may matter to the API, but would not be sent. On the upstream, forward it with request_headers: [preset, %s], "+
		"or drop it with ignore_headers: [preset, %s]", entry, entry)
}

// saysNothing reports whether this request is the same without a header that can matter in others.
func (f HeaderFilter) saysNothing(r *http.Request, name, value string) bool {
	switch name {
	case "accept", "accept-language":
		return value == "*/*" || value == "*"
	case "content-type":
		return !f.HasBody
	case "cookie":
		return callcheck.IngressCookies(r.Cookies())
	case "idempotency-key":
		return true // the gate honours it itself
	case "if-none-match", "if-modified-since":
		return r.Method == http.MethodGet || r.Method == http.MethodHead // the client gets the whole response
	case "upgrade":
		return value == "h2c" // Java's client offers this on every plain HTTP request
	case "x-original-host":
		return value == r.Host // Azure's Application Gateway repeats the request's own host and URL
	case "x-original-url", "x-original-uri":
		return strings.HasPrefix(value, "/") && strings.HasSuffix(r.RequestURI, value)
	}
	return false
}

// mayMatter reports whether the upstream may read a header. An unknown API may read any.
func (f HeaderFilter) mayMatter(name string) bool {
	if preset.Unknown(f.Preset) {
		return true
	}
	known := slices.Concat(preset.Named(f.Preset).RequestHeaders, []string{"content-range"})
	return slices.Contains(known, name) || callcheck.MatchesWildcard(slices.Concat(known, f.Allowed.Names), name) ||
		callcheck.Selector(name) || hasName(f.Signed, name)
}

func hasName(names []string, normalized string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return callcheck.Normalize(name) == normalized })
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
	return []Refusal{{name, errReadByRule}}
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
