package api

import (
	"crypto/sha256"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/labstack/echo/v4"

	"countersign/api/internal/exchange"
	"countersign/api/internal/strictjson"
	"countersign/db"
	"countersign/internal/gate"
	"countersign/internal/web/problem"
)

// submitRoute scopes the Idempotency-Keys of submits.
const submitRoute = "POST /v1/tickets"

// requireKey parses the Idempotency-Key before the body is read.
func requireKey(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		values := c.Request().Header.Values("Idempotency-Key")
		key, err := gate.ParseKey(values)
		if err != nil {
			return err
		}
		exchange.Of(c.Request().Context()).Key = key
		return next(c)
	}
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
