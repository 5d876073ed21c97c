package api

import (
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"regexp"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/api/strictjson"
	"countersign/db/tickets"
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

// idempotencyKey binds a key to what was sent with it. An optional field that is null or empty counts as absent, because
// clients differ in which of these they write.
func idempotencyKey(key string, body strictjson.Document) (tickets.IdempotencyKey, error) {
	return keyOfDocument(key, withoutEmptyFields(body.Distinct()))
}

// keyOfDocument returns a key with the SHA-256 over the route and the canonical form (RFC 8785) of a JSON document.
func keyOfDocument(key string, document []byte) (tickets.IdempotencyKey, error) {
	canonical := jsontext.Value(document).Clone()
	if err := canonical.Canonicalize(); err != nil {
		return tickets.IdempotencyKey{}, problem.New(problem.MalformedJSON, "the request body has no canonical form").Because(err)
	}
	return tickets.IdempotencyKey{
		Route: submitRoute, Key: key,
		Fingerprint: sha256.Sum256(append([]byte(submitRoute+"\x00"), canonical...)),
	}, nil
}

// emptyValue matches null, and an empty string, object or array.
var emptyValue = regexp.MustCompile(`^(null|""|\{\s*\}|\[\s*\])$`)

// withoutEmptyFields removes the fields of a submit that mean the same as their absence. The call's body is sent as it
// is written, and an empty header or parameter is sent too, so only null counts there.
func withoutEmptyFields(submit []byte) []byte {
	return editFields(submit, func(name string, value jsontext.Value) jsontext.Value {
		switch name {
		case "body":
			return unlessNull(name, value)
		case "query", "headers", "metadata":
			value = editFields(value, unlessNull)
		case "callback":
			value = editFields(value, unlessEmpty)
		}
		return unlessEmpty(name, value)
	})
}

func unlessNull(_ string, value jsontext.Value) jsontext.Value {
	if value.Kind() == 'n' {
		return nil
	}
	return value
}

func unlessEmpty(_ string, value jsontext.Value) jsontext.Value {
	if emptyValue.Match(value) {
		return nil
	}
	return value
}

// editFields replaces each field of a JSON object, and removes those for which edit returns nil. It returns any other
// value unchanged.
func editFields(object []byte, edit func(name string, value jsontext.Value) jsontext.Value) []byte {
	var fields map[string]jsontext.Value
	if json.Unmarshal(object, &fields) != nil || fields == nil {
		return object
	}
	for name, value := range fields {
		fields[name] = edit(name, value)
		if fields[name] == nil {
			delete(fields, name)
		}
	}
	out, err := json.Marshal(fields)
	if err != nil {
		return object
	}
	return out
}
