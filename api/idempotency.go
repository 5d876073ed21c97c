package api

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/labstack/echo/v4"

	"countersign/api/internal/strictjson"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// An Idempotency-Key is scoped to a caller and a route. The proxy's route is prefixed with the method. Proxied calls
// without a key use unkeyedRoute, and each gets its own ticket.
const (
	submitRoute  = "POST /v1/tickets"
	proxyRoute   = " /proxy/{upstream}/{path}"
	unkeyedRoute = "no key"
)

// maxKey is the maximum length of a key, in characters.
const maxKey = 255

// requireKey parses the Idempotency-Key before the body is read.
func requireKey(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		values := c.Request().Header.Values("Idempotency-Key")
		key, err := parseKey(values)
		if err != nil {
			return err
		}
		exchangeOf(c.Request().Context()).key = key
		return next(c)
	}
}

// parseKey reads an Idempotency-Key: a Structured Fields string (RFC 9651 section 3.3.3)
// or a bare word. Both forms of one text are the same key.
func parseKey(values []string) (string, error) {
	if len(values) == 0 || strings.TrimSpace(values[0]) == "" {
		return "", noKey("every submit needs")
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

// noKey returns the error for a missing key. Who is the start of the sentence, such as "every submit needs".
func noKey(who string) error {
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

// idempotencyKey binds a key to what was sent with it: SHA-256 over the route and the
// canonical form (RFC 8785) of the body.
func idempotencyKey(key string, body strictjson.Document) (db.IdempotencyKey, error) {
	canonical := jsontext.Value(body.Distinct()).Clone()
	if err := canonical.Canonicalize(); err != nil {
		return db.IdempotencyKey{}, problem.New(problem.MalformedJSON, "the request body has no canonical form").Because(err)
	}
	return db.IdempotencyKey{
		Route: submitRoute, Key: key,
		Fingerprint: sha256.Sum256(append([]byte(submitRoute+"\x00"), canonical...)),
	}, nil
}

// proxyKey binds a key to a proxied call: SHA-256 over the method, upstream, path, query and raw body. Headers are left
// out, because clients vary them between retries. Without a key, the ticket's id is used.
func proxyKey(key string, s approvals.Submission) db.IdempotencyKey {
	out := db.IdempotencyKey{Route: s.Call.Method + proxyRoute, Key: key}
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

// checkUpstreamKey refuses a call whose idempotency header is a ticket id that is not the caller's. A call is sent with
// its ticket id as the default Idempotency-Key, and all callers share one account at the upstream. The upstream would
// skip the other caller's call and replay this one's response. A caller may use the id of its own ticket to avoid a
// duplicate.
func (o operations) checkUpstreamKey(ctx context.Context, x *exchange, call approvals.Call) error {
	for _, h := range call.Headers {
		id := strings.Trim(h.Value, `"`)
		if !strings.HasSuffix(strings.ToLower(h.Name), "idempotency-key") || !approvals.ValidTicketID(id) {
			continue
		}
		_, _, err := o.tickets.Version(ctx, db.Ref{ID: id, Caller: x.caller.Name})
		switch {
		case approvals.ErrorCode(err) == approvals.CodeNotFound:
			return problem.List(problem.CallInvalid, []problem.Item{{
				Pointer: problem.HeaderPointer + h.Name, Detail: "is a ticket id that is not yours; use another key",
			}})
		case err != nil:
			return fmt.Errorf("read ticket %s: %w", id, err)
		}
	}
	return nil
}
