package gate

import (
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
)

// CallKey binds a key to a call through the proxy or MCP: SHA-256 over the method, upstream, path, query and raw body. Headers are left
// out, because clients vary them between retries. Without a key, the ticket's id is used.
func CallKey(key string, s approvals.Submission) tickets.IdempotencyKey {
	out := tickets.IdempotencyKey{Route: s.Call.Method + proxyRoute, Key: key}
	if key == "" {
		out.Route, out.Key = unkeyedRoute, s.ID
	}
	h := sha256.New()
	for _, part := range []string{out.Route, s.Call.Upstream, s.Call.Path, s.Call.Query, string(s.Call.Body)} {
		_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part)))) // a hash never fails
		_, _ = h.Write([]byte(part))
	}
	out.Fingerprint = [32]byte(h.Sum(nil))
	return out
}

// BindKey binds a key to the person whom the client's token proves to be its requester, if there is one. The job of another
// person then cannot resume the ticket. A token of an actor who is not listed matches no ticket.
func (c *Client) BindKey(key tickets.IdempotencyKey) tickets.IdempotencyKey {
	var person string
	switch {
	case c.Requester != nil:
		person = c.Requester.Person
	case c.Run != nil && c.Run.Plan.RequesterProof != nil && !c.Run.Plan.Personal():
		person = c.Run.OnBehalfOf
	default:
		return key
	}
	key.Fingerprint = sha256.Sum256(append(key.Fingerprint[:], "\x00"+person...))
	return key
}

// An Idempotency-Key is scoped to a caller and a route. The proxy's route is prefixed with the method. Proxied calls
// without a key use unkeyedRoute, and each gets its own ticket.
const (
	proxyRoute   = " /proxy/{upstream}/{path}"
	unkeyedRoute = "no key"
)

// maxKey is the maximum length of a key, in characters.
const maxKey = 255

// ParseKey reads an Idempotency-Key: a Structured Fields string (RFC 9651 section 3.3.3)
// or a bare word. Both forms of one text are the same key.
func ParseKey(values []string) (string, error) {
	if len(values) == 0 || strings.TrimSpace(values[0]) == "" {
		return "", NoKey("every submit needs")
	}
	if len(values) > 1 {
		return "", badKey("is given more than once")
	}
	text := strings.TrimSpace(values[0])
	key, ok := bareKey(text)
	if strings.HasPrefix(text, `"`) {
		key, ok = quotedKey(text)
	}
	switch {
	case !ok:
		return "", badKey("must be printable ASCII, quoted, or bare without spaces, commas, semicolons and backslashes")
	case key == "":
		return "", badKey("is empty")
	case len(key) > maxKey:
		return "", badKey("is longer than 255 characters")
	}
	return key, nil
}

// NoKey returns the error for a missing key. Who is the start of the sentence, such as "every submit needs".
func NoKey(who string) error {
	return problem.New(problem.KeyMissing, "%s an Idempotency-Key of 1 to %d characters, unique to each call; "+
		"see the section Idempotency of /openapi.yaml", who, maxKey).
		With("Link", `</openapi.yaml>; rel="describedby"; type="application/yaml"`)
}

func badKey(detail string) error {
	f := problem.New(problem.KeyInvalid, "the Idempotency-Key %s", detail)
	f.Items = []problem.Item{{Header: "Idempotency-Key", Detail: detail}}
	return f
}

func bareKey(text string) (string, bool) {
	for i := range len(text) {
		if text[i] <= ' ' || text[i] > '~' || strings.IndexByte(`",;\`, text[i]) >= 0 {
			return "", false
		}
	}
	return text, true
}

func quotedKey(text string) (string, bool) {
	if len(text) < 2 || text[len(text)-1] != '"' {
		return "", false
	}
	var key strings.Builder
	inner := text[1 : len(text)-1]
	for i := 0; i < len(inner); i++ {
		c := inner[i]
		if c == '\\' {
			if i++; i == len(inner) || (inner[i] != '"' && inner[i] != '\\') {
				return "", false
			}
			key.WriteByte(inner[i])
			continue
		}
		if c < ' ' || c > '~' || c == '"' {
			return "", false
		}
		key.WriteByte(c)
	}
	return key.String(), true
}
