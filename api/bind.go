package api

import (
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/api/strictjson"
)

// binder decodes request bodies strictly. echo's own binder would also bind path and query parameters into the struct,
// ignore trailing data and treat a missing body as an empty object.
type binder struct{ s *Server }

// Bind decodes the body into dst and keeps it in the exchange. The error for an empty body wraps io.EOF.
func (b binder) Bind(dst any, c echo.Context) error {
	r := c.Request()
	if r.ContentLength == 0 {
		return emptyBody()
	}
	if err := checkMediaType(r.Header); err != nil {
		return err
	}
	raw, err := b.s.bodies.Read(r)
	if err != nil {
		return err
	}
	if len(raw) == 0 {
		return emptyBody()
	}
	x := exchange.Of(r.Context())
	doc, err := strictjson.Decode(raw, dst)
	if err != nil {
		return err
	}
	x.Body = doc
	return nil
}

// bindOptional is c.Bind for a body that may be absent. It then leaves dst as it is.
func bindOptional(c echo.Context, dst any) error {
	err := c.Bind(dst)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func emptyBody() error {
	return problem.New(problem.MalformedJSON, "the request body is empty").Because(io.EOF)
}

func checkMediaType(h http.Header) error {
	if coding := h.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return problem.New(problem.UnsupportedMediaType, "the request body must not have a Content-Encoding")
	}
	media, params, err := mime.ParseMediaType(h.Get(echo.HeaderContentType))
	if err != nil || media != echo.MIMEApplicationJSON {
		return problem.New(problem.UnsupportedMediaType, "the request body must be application/json")
	}
	if charset, given := params["charset"]; given && !strings.EqualFold(charset, "utf-8") {
		return problem.New(problem.UnsupportedMediaType, "the request body must be in UTF-8")
	}
	return nil
}

// QueryValues are the values of one query parameter. In JSON it is a string or an array
// of strings.
type QueryValues []string

// UnmarshalJSON reads a string as an array of one.
func (q *QueryValues) UnmarshalJSON(raw []byte) error {
	var one string
	if json.Unmarshal(raw, &one) == nil {
		*q = QueryValues{one}
		return nil
	}
	return json.Unmarshal(raw, (*[]string)(q))
}
