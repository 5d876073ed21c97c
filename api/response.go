package api

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/labstack/echo/v4"

	"countersign/api/actions"
	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/internal/call/display"
)

// operations implements [ServerInterface], which is generated from openapi.yaml.
type operations struct{ *Server }

// requestOf returns the context and the exchange of a request.
func requestOf(c echo.Context) (context.Context, *exchange.Exchange) {
	ctx := c.Request().Context()
	return ctx, exchange.Of(ctx)
}

// response is a JSON response with its headers. All operations share this type.
type response struct {
	status int
	header http.Header
	body   any // nil: none
}

// buffers holds the buffers for rendering responses. One that has grown beyond largestBuffer is not reused.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const largestBuffer = 64 << 10

func (r response) write(w http.ResponseWriter) error {
	body := buffers.Get().(*bytes.Buffer) //nolint:forcetypeassert // the pool holds nothing else
	defer func() {
		if body.Reset(); body.Cap() <= largestBuffer {
			buffers.Put(body)
		}
	}()
	if r.body != nil {
		if err := json.NewEncoder(body).Encode(r.body); err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", strconv.Itoa(body.Len())) // avoids chunked encoding
	}
	maps.Copy(w.Header(), r.header)
	w.WriteHeader(r.status)
	_, err := w.Write(body.Bytes())
	return err
}

// respondTicket responds with 200 and a ticket.
func (s *Server) respondTicket(c echo.Context, t approvals.Ticket) error {
	ctx, x := requestOf(c)
	res, err := s.ticketResponse(ctx, x, http.StatusOK, t)
	if err != nil {
		return err
	}
	return res.write(c.Response())
}

// respondUnfinished responds with 202, a ticket and where to poll it.
func (s *Server) respondUnfinished(c echo.Context, t approvals.Ticket) error {
	ctx, x := requestOf(c)
	res, err := s.ticketResponse(ctx, x, http.StatusAccepted, t)
	if err != nil {
		return err
	}
	res.setLocation(t.ID)
	return res.write(c.Response())
}

// ticketResponse renders a ticket for the client, with the usual ticket headers.
func (s *Server) ticketResponse(ctx context.Context, x *exchange.Exchange, status int, t approvals.Ticket) (response, error) {
	if x.Person.Name != "" {
		if err := actions.RecordBodyRead(ctx, s.store, x.Actor(), t); err != nil {
			return response{}, err
		}
	}
	a, err := s.unrecordedResponse(ctx, x, status, t)
	if details, ok := a.body.(*TicketDetails); ok && story.Got500(t) && story.FinalEffect(t) != story.TookEffect {
		details.Warnings = append(details.Warnings, story.LateCompletion)
	}
	return a, err
}

// unrecordedResponse is [Server.ticketResponse] for a client who will not get the call's body.
func (s *Server) unrecordedResponse(ctx context.Context, x *exchange.Exchange, status int, t approvals.Ticket) (response, error) {
	told, err := actions.NotificationOf(ctx, s.store, x.Config, t, s.now())
	if err != nil {
		return response{}, err
	}
	details := s.details(t, x.Config.Directory().At(s.now()), Notification{Status: told.Status, Detail: told.Detail})
	s.addGrant(x, t, details)
	details.Reads = details.ResultTruncated && x.Config.Reads(t.Call)
	details.Waiting = s.renderWaiting(ctx, t)
	if details.Duplicate, err = s.duplicateOf(ctx, x, t); err != nil {
		return response{}, err
	}
	if t.Question == nil && t.Questions > 0 {
		last, err := s.lastAnsweredQuestion(ctx, t.ID)
		if err != nil {
			return response{}, err
		}
		if details.Question = last; last != nil {
			details.Names = namesOn(t, x.Config.Directory(), append(slices.Clone(details.WaitingFor), last.Person)...)
		}
	}
	details.UpstreamKey = display.DerivedKey(t)
	if x.Person.Name != "" {
		redact(&details.TicketSummary, t)
		details.Call = shownCall(t)
		if x.User().Operator {
			details.UpstreamKey = display.OwnKey(t)
		}
	}
	return s.withTicketHeaders(t, status, details), nil
}

// duplicateOf returns the ticket with which t collides, or nil.
func (s *Server) duplicateOf(ctx context.Context, x *exchange.Exchange, t approvals.Ticket) (out *Duplicate, _ error) {
	if !t.Done() && x.Person.Name == "" { // a caller's submits and polls need no query
		return out, nil
	}
	r, err := s.store.Collision(ctx, t, func(other approvals.Ticket) bool { return x.ReadsTicketsOf(other.Caller) || x.Sees(other) })
	if r.Status != "" {
		out = &Duplicate{Kind: r.Kind, Status: string(r.Status), Ticket: r.Ticket}
	}
	return out, err
}

func (s *Server) withTicketHeaders(t approvals.Ticket, status int, body any) response {
	res := response{status: status, header: make(http.Header), body: body}
	res.setETag(ticketTag(t))
	res.setRetryAfter(retryAfter(t, s.now()))
	return res
}

func (r response) setRetryAfter(seconds int) {
	if seconds > 0 {
		r.header.Set("Retry-After", strconv.Itoa(seconds))
	}
}

// setWaitApplied reports the granted wait in Preference-Applied.
func (r response) setWaitApplied(w exchange.Wait) {
	r.header.Set("Vary", "Prefer")
	if applied := w.Applied(); applied != "" {
		r.header.Set("Preference-Applied", applied)
	}
}

// setLocation tells the client where to poll the ticket.
func (r response) setLocation(id string) { r.header.Set("Location", gate.TicketPath(id)) }

// privateResponse returns a 200 that shared caches must not store.
func privateResponse(body any) response {
	return response{
		status: http.StatusOK, body: body,
		header: http.Header{"Cache-Control": {"private, no-cache"}},
	}
}

// retryAfterOf returns the Retry-After for a ticket's id and state. It reads an approved ticket, because not_before may
// be days away.
func (s *Server) retryAfterOf(ctx context.Context, ref tickets.Ref, state approvals.State) int {
	t := approvals.Ticket{State: state, CreatedAt: gate.CreatedAtOf(ref.ID), ApprovedAt: s.now()}
	if state == approvals.Approved {
		if whole, err := s.store.Ticket(ctx, ref); err == nil && whole.State == state {
			t = whole
		}
	}
	return retryAfter(t, s.now())
}
