package api

import (
	"context"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/mcp"
	"countersign/api/problem"
	"countersign/api/proxy"
	"countersign/api/stream"
	"countersign/api/strictjson"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/callcheck"
	"countersign/internal/concurrency/ratelimit"
	"countersign/policy"
)

// Routes lists what the server answers, as "METHOD /path/{parameter}".
func Routes(s *Server) []string {
	var out []string
	for _, r := range s.echo.Routes() {
		segments := strings.Split(strings.ReplaceAll(r.Path, `\:`, ":"), "/")
		for i, segment := range segments {
			if name, ok := strings.CutPrefix(segment, ":"); ok {
				segments[i] = "{" + name + "}"
			}
			if segment == "*" {
				segments[i] = "{path}"
			}
		}
		// The MCP endpoints follow their own specification.
		if r.Method != echo.RouteNotFound && !strings.HasPrefix(r.Path, mcp.Path) && !strings.HasPrefix(r.Path, mcp.MetadataPath) {
			out = append(out, r.Method+" "+strings.Join(segments, "/"))
		}
	}
	slices.Sort(out)
	return out
}

// QueryParameters are those that each operation takes.
func QueryParameters() map[string][]string {
	out := make(map[string][]string)
	for name, op := range operationTable {
		if op.query != "" {
			out[name] = strings.Fields(op.query)
		}
	}
	return out
}

// ProblemCodes lists every code.
func ProblemCodes() []string { return slices.Collect(maps.Keys(problem.Kinds)) }

// TicketProblemCodes lists the codes that tickets are known to end with.
func TicketProblemCodes() []string {
	return append(slices.Collect(maps.Keys(errorTitles)), slices.Collect(maps.Keys(problemTexts))...)
}

// ProblemStatus is the status of a code.
func ProblemStatus(code string) string { return strconv.Itoa(problem.Kinds[code].Status) }

// DecodeSubmit decodes a submit strictly and returns the fingerprint of its body.
func DecodeSubmit(raw []byte) (SubmitRequest, [32]byte, error) {
	var dst SubmitRequest
	doc, err := strictjson.Decode(raw, &dst)
	if err != nil {
		return dst, [32]byte{}, err
	}
	key, err := idempotencyKey("k", doc)
	return dst, key.Fingerprint, err
}

// ErrorCode is the code of the problem that an error becomes.
func ErrorCode(err error) string { return classify(err).Code }

// ParseKey reads an Idempotency-Key header.
func ParseKey(values ...string) (string, error) { return gate.ParseKey(values) }

// Accepts reports whether an Accept header admits JSON.
func Accepts(header string) bool { return accepts(header, "application", "json") }

// Throttled counts how many of n failures from each address get 401 rather than 429 at one moment.
func Throttled(ips []string, n int) map[string]int {
	s := &Server{authFailures: ratelimit.New[netip.Prefix](maxFailingNetworks), now: func() time.Time { return epoch }}
	out := make(map[string]int)
	for range n {
		for _, ip := range ips {
			if problem.Of(s.authFailure(ip, "")).Code == problem.Unauthenticated {
				out[ip]++
			}
		}
	}
	return out
}

var epoch = time.Unix(1_700_000_000, 0)

// Waiting is how many long polls are under way.
func Waiting(s *Server) int { return s.gate.Waiting() }

// Entitled is a row of the table of access.
type Entitled struct {
	Callers string
	People  []string
}

// Access is the table of access.
func Access() map[string]Entitled {
	out := make(map[string]Entitled)
	for _, method := range policy.Methods() {
		out["proxy"+method[:1]+strings.ToLower(method[1:])] = Entitled{Callers: proxySpec.scope}
	}
	for operation, a := range operationTable {
		row := Entitled{Callers: a.scope}
		for _, r := range a.people {
			row.People = append(row.People, string(r))
		}
		out[operation] = row
	}
	return out
}

// HeartbeatOf is how often streams of a server show that they are alive.
func HeartbeatOf(s *Server) time.Duration { return s.heartbeat }

// RefusedFields returns the headers that the proxy refuses, in lower case. A final star matches any suffix.
func RefusedFields() []string {
	return callcheck.SensitiveNames()
}

// ReadWait is how long a Prefer header, or ?wait=, asks to wait; at most a minute is granted.
func ReadWait(query, prefer string) (time.Duration, error) {
	w, err := exchange.ParseWait(query, prefer, time.Minute)
	return w.Length, err
}

// WithoutWait returns a Prefer header without its wait, and that wait.
func WithoutWait(prefer string) (left, wait string) {
	return proxy.WithoutWait(prefer), proxy.PreferredWait(http.Header{"Prefer": {prefer}})
}

// ReadTags reports whether a list of entity tags can be read, and has one.
func ReadTags(header, tag string) (readable, has bool) {
	tags, err := parseETags("If-None-Match", header)
	return err == nil, tags.has(tag)
}

// ReadLastID reads a Last-Event-ID of the stream of a ticket.
func ReadLastID(text string) (int64, error) { return parseLastID(text) }

// PrefersStream reports whether an Accept header asks for events as they happen.
func PrefersStream(accept string) bool { return prefersStream(accept) }

func fixedSecret(context.Context) ([]byte, error) { return make([]byte, 32), nil }

// ReopenPlace reads a Last-Event-ID of the stream of everything, and writes it again.
func ReopenPlace(id string) (again string, err error) {
	mark, err := stream.Cursors{}.Decode(id)
	return stream.Cursors{}.Encode(mark), err
}

// PageToken makes a token for a place in the list of a caller, and OpensPageToken reports whether one
// opens there.
func PageToken(caller string, at tickets.Cursor) (string, error) {
	return (&pageTokens{secret: fixedSecret}).seal(context.Background(), listing{Request: ticketlist.Request{Query: ticketlist.Query{Caller: caller}}}, at)
}

// OpensPageToken is described at [PageToken].
func OpensPageToken(caller, token string) bool {
	_, err := (&pageTokens{secret: fixedSecret}).open(context.Background(), listing{Request: ticketlist.Request{Query: ticketlist.Query{Caller: caller}}}, token)
	return err == nil
}

// FrontHeaders returns the headers that the proxy puts into a call, and whether it accepts the request.
func FrontHeaders(u policy.Upstream, r *http.Request) ([]approvals.Header, bool) {
	out := proxy.HeaderFilter{Allowed: u.Allowlist(), HasBody: r.ContentLength != 0}.Apply(r)
	return out.Kept, len(out.Refused) == 0
}
