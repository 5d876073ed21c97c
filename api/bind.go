package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/strictjson"
	"countersign/internal/problem"
)

// binder decodes request bodies strictly. echo's own binder would also bind path and query parameters into the struct,
// ignore trailing data and treat a missing body as an empty object.
type binder struct{ s *Server }

// Bind decodes the body into dst and keeps it in the exchange. The error for an empty body wraps io.EOF, which tells
// the generated code that an optional body is absent.
func (b binder) Bind(dst any, c echo.Context) error {
	r := c.Request()
	if r.ContentLength == 0 {
		return emptyBody()
	}
	if err := checkMediaType(r.Header); err != nil {
		return err
	}
	raw, err := readSized(r)
	if err != nil {
		return readFailure(err)
	}
	if len(raw) == 0 {
		return emptyBody()
	}
	x := exchangeOf(r.Context())
	if err := b.s.acquireLargeBody(r.Context(), x, raw); err != nil {
		return err
	}
	doc, err := strictjson.Decode(raw, dst)
	if err != nil {
		return err
	}
	x.body = doc
	return nil
}

// readSized reads a body, which the body limit middleware bounds. It preallocates only for a small Content-Length,
// since the header may lie.
func readSized(r *http.Request) ([]byte, error) {
	if r.ContentLength < 0 || r.ContentLength > 8<<10 {
		return io.ReadAll(r.Body)
	}
	raw := bytes.NewBuffer(make([]byte, 0, r.ContentLength+bytes.MinRead))
	_, err := raw.ReadFrom(r.Body)
	return raw.Bytes(), err
}

func emptyBody() error {
	return problem.New(problem.MalformedJSON, "the request body is empty").Because(io.EOF)
}

func readFailure(err error) error {
	var framework *echo.HTTPError
	if errors.As(err, &framework) {
		return err
	}
	return problem.New(problem.BadRequest, "the request body could not be read").Because(err)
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
