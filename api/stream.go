package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/httpstream"
	"countersign/api/problem"
	"countersign/db/feed"
)

// acceptEvents chooses between a stream and JSON from the Accept header, and refuses a request that accepts neither.
func (s *Server) acceptEvents(operation string) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			x, accept := exchange.Of(c.Request().Context()), c.Request().Header.Get("Accept")
			x.Stream = prefersStream(accept)
			if !x.Stream && !accepts(accept, "application", "json") {
				return problem.New(problem.NotAcceptable, "this endpoint offers only text/event-stream and application/json; change the Accept header")
			}
			x.Reauthenticate = s.reauthenticator(c, x, operation)
			return next(c)
		}
	}
}

// prefersStream reports whether an Accept header asks for a stream: it names text/event-stream with at least JSON's
// quality, or admits it and not JSON.
func prefersStream(accept string) bool {
	events, plain := namedQuality(accept, "text", "event-stream"), namedQuality(accept, "application", "json")
	if events > 0 && events >= plain {
		return true
	}
	return !accepts(accept, "application", "json") && accepts(accept, "text", "event-stream")
}

// errAccessRevoked ends a stream whose client has lost access.
var errAccessRevoked = errors.New("the client has lost access")

// reauthenticator returns a function that checks the request's credentials again. It fails with errAccessRevoked if
// they no longer allow the operation.
func (s *Server) reauthenticator(c echo.Context, x *exchange.Exchange, operation string) func(ctx context.Context) (*exchange.Exchange, error) {
	key, ip := bearer(c.Request().Header), c.RealIP()
	return func(ctx context.Context) (*exchange.Exchange, error) { return s.recheck(ctx, x, operation, key, ip) }
}

// streaming runs write, which sends a long-lived response. The request counts as one of the client's waiting requests
// meanwhile. An error before the first byte becomes a problem document. After that, an error just ends the stream.
func (o operations) streaming(ctx context.Context, x *exchange.Exchange, write func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leave, err := o.gate.BeginWait(x.Client, cancel)
	if err != nil {
		return err
	}
	defer leave()
	return write(ctx)
}

// recheck authenticates a stream's client against the current configuration.
func (s *Server) recheck(ctx context.Context, x *exchange.Exchange, operation, key, ip string) (*exchange.Exchange, error) {
	now := &exchange.Exchange{Client: &gate.Client{Config: s.policy()}}
	if now.Config == nil {
		return nil, errAccessRevoked
	}
	if err := s.resolveIdentity(ctx, now, key, ip); err != nil {
		return nil, err
	}
	if now.Caller.Name != x.Caller.Name || now.Person.Name != x.Person.Name {
		return nil, errAccessRevoked
	}
	if operationTable[operation].check(now) != nil {
		return nil, errAccessRevoked
	}
	return now, nil
}

// openEvents starts a stream of server-sent events.
func (s *Server) openEvents(w http.ResponseWriter) (*httpstream.Events, error) {
	w.Header().Set("Vary", "Accept")
	return httpstream.OpenEvents(w, s.streamWrite)
}

// sendEmptyStream opens a stream and ends it at once. An EventSource then reconnects, to another process if this one is
// draining. After an error status it would give up.
func (s *Server) sendEmptyStream(w http.ResponseWriter) error {
	_, err := s.openEvents(w)
	return err
}

// runStream runs a stream until it is done, the client leaves, the server drains or the client loses access. It calls
// send at the start and whenever there may be new events. It calls check with the client's current identity on each
// heartbeat, and before new events if the client may have lost access.
func (s *Server) runStream(ctx context.Context, x *exchange.Exchange, sub *feed.Subscription, out *httpstream.Events,
	send func() (done bool, err error), check func(now *exchange.Exchange) error,
) error {
	ticker := time.NewTicker(s.heartbeat)
	defer ticker.Stop()
	checkedUnder := x.Config
	checkAccess := func() error {
		now, err := x.Reauthenticate(ctx)
		if err != nil {
			return err
		}
		checkedUnder = now.Config
		return check(now)
	}
	for {
		done, err := send()
		if err := errors.Join(err, out.Flush()); err != nil || done {
			return err
		}
		select {
		case <-sub.C:
			if x.Run == nil && s.policy() == checkedUnder { // a run can end at any time, other keys only with a reload
				continue
			}
			if err := checkAccess(); err != nil {
				return err
			}
		case <-ticker.C:
			if err := errors.Join(checkAccess(), out.Heartbeat()); err != nil {
				return err
			}
		case <-s.store.Closed():
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// endStream records why a stream ended, for the log. The client already has its 200, so no error is returned.
func (s *Server) endStream(x *exchange.Exchange, err error) error {
	if err != nil && !errors.Is(err, errAccessRevoked) && !errors.Is(err, context.Canceled) {
		x.WriteErr = err
	}
	return nil
}
