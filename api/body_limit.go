package api

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/proxy"
	"countersign/internal/deadline"
)

// lingerTimeout and maxLinger bound how long and how much of a refused request's body is still read.
const (
	lingerTimeout = 5 * time.Second
	maxLinger     = 256 << 20
)

// discardedByServer is the size below which net/http discards an unread body itself, to keep the connection.
const discardedByServer = 256 << 10

// bodyLimit returns the largest body of a request, in bytes, and the setting that it comes from. At the proxy, the
// upstream's max_body replaces the server's.
func (s *Server) bodyLimit(c echo.Context) (limit int64, setting string) {
	if config := s.policy(); config != nil && strings.HasPrefix(c.Path(), proxy.Prefix) {
		if upstream, _ := config.Upstream(c.Param("upstream")); upstream.MaxBody > 0 {
			return upstream.MaxBody, "the upstream's max_body"
		}
	}
	return s.maxBody, "server.max_body"
}

// bodyTooLarge returns the detail of the error for a body over its limit.
func (s *Server) bodyTooLarge(c echo.Context) string {
	limit, setting := s.bodyLimit(c)
	detail := fmt.Sprintf("the request body is over the limit of %d bytes (%s)", limit, setting)
	if upstream, _ := proxy.UpstreamOf(c.Request()); upstream.Preset == "aws" && c.Request().Method == http.MethodPut {
		detail += "; have the client upload in smaller parts"
	}
	return detail
}

// limitBody refuses a body over its limit. It also delivers any error to a client that is still sending.
func (s *Server) limitBody(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		if r.ContentLength == 0 || slices.Contains(slackPaths, c.Path()) {
			return next(c)
		}
		limit, _ := s.bodyLimit(c)
		body := &limitedBody{ReadCloser: r.Body, left: limit}
		r.Body = body
		var err error = echo.ErrStatusRequestEntityTooLarge
		if r.ContentLength <= body.left {
			err = next(c)
		}
		discarded := !r.Close && r.ContentLength > 0 && r.ContentLength < discardedByServer
		if err != nil && !body.ended && !discarded && !c.Response().Committed {
			refuseAndLinger(c, err, body.ReadCloser)
		}
		return err
	}
}

// refuseAndLinger sends an error at once, and then discards the rest of the request's body. Closing a connection with
// unread data resets it. nginx then reports a 502, and a client that reads only after it has written sees a broken pipe.
func refuseAndLinger(c echo.Context, err error, body io.Reader) {
	control := http.NewResponseController(c.Response())
	duplex := control.EnableFullDuplex() == nil
	c.Response().Header().Set("Connection", "close") // the rest may not arrive in time
	c.Error(err)
	exchange.Of(c.Request().Context()).Release()
	until := time.Now().Add(deadline.Of(lingerTimeout)) //nolint:forbidigo // connections use the real clock
	if duplex && control.SetReadDeadline(until) == nil && control.Flush() == nil {
		_, _ = io.CopyN(io.Discard, body, maxLinger) // the client has its response either way
	}
}

// limitedBody fails once more than its limit has been read.
type limitedBody struct {
	io.ReadCloser
	left  int64
	ended bool
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.left < 0 {
		return 0, echo.ErrStatusRequestEntityTooLarge
	}
	n, err := b.ReadCloser.Read(p)
	b.ended = err != nil
	if b.left -= int64(n); b.left < 0 {
		return 0, echo.ErrStatusRequestEntityTooLarge
	}
	return n, err
}
