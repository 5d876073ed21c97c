package api

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"strconv"
	"sync"

	"countersign/approvals"
	"countersign/db"
)

// operations implements the interface that is generated from openapi.yaml. Its methods
// are the operations, one file each.
type operations struct{ *Server }

var _ StrictServerInterface = operations{}

// answer is a response whose headers depend on the ticket. One type serves all
// operations, so that there is one place that sets them.
type answer struct {
	status int
	header http.Header
	body   any // nil: none
}

// buffers are what answers are rendered into; one that has grown beyond largestBuffer is not used again.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const largestBuffer = 64 << 10

func (a answer) write(w http.ResponseWriter) error {
	body := buffers.Get().(*bytes.Buffer) //nolint:forcetypeassert // nothing else is put there
	defer func() {
		if body.Reset(); body.Cap() <= largestBuffer {
			buffers.Put(body)
		}
	}()
	if a.body != nil {
		if err := a.render(body); err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", strconv.Itoa(body.Len())) // else what is long goes out in chunks
	}
	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.status)
	_, err := w.Write(body.Bytes())
	return err
}

func (a answer) render(to *bytes.Buffer) error {
	if r, ok := a.body.(*repeated); ok {
		return r.render(to)
	}
	return json.NewEncoder(to).Encode(a.body)
}

// VisitSubmitTicketResponse writes the answer.
func (a answer) VisitSubmitTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitGetTicketResponse writes the answer.
func (a answer) VisitGetTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitCancelTicketResponse writes the answer.
func (a answer) VisitCancelTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitGetTicketResultResponse writes the answer.
func (a answer) VisitGetTicketResultResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitGetTicketReceiptResponse writes the answer.
func (a answer) VisitGetTicketReceiptResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitListTicketsResponse writes the answer.
func (a answer) VisitListTicketsResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitListTicketEventsResponse writes the answer.
func (a answer) VisitListTicketEventsResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitListEventsResponse writes the answer.
func (a answer) VisitListEventsResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitDecideTicketResponse writes the answer.
func (a answer) VisitDecideTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitAskTicketResponse writes the answer.
func (a answer) VisitAskTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitAnswerTicketResponse writes the answer.
func (a answer) VisitAnswerTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitResolveTicketResponse writes the answer.
func (a answer) VisitResolveTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitShredTicketResponse writes the answer.
func (a answer) VisitShredTicketResponse(w http.ResponseWriter) error { return a.write(w) }

// VisitExplainCallResponse writes the answer.
func (a answer) VisitExplainCallResponse(w http.ResponseWriter) error { return a.write(w) }

// ticketAnswer renders a ticket for whoever asks, with the headers that every answer about
// one has.
func (s *Server) ticketAnswer(ctx context.Context, x *exchange, status int, t approvals.Ticket) (answer, error) {
	told, err := s.notification(ctx, x, t)
	if err != nil {
		return answer{}, err
	}
	details := &TicketDetails{s.facts(t, x.config.Directory().At(s.now())), s.news(t, told)}
	if t.Question == nil && t.Questions > 0 {
		last, err := s.answered(ctx, t.ID)
		if err != nil {
			return answer{}, err
		}
		details.Question = question(last)
	}
	if x.person.Name != "" {
		x.hide(&details.TicketSummary, t)
		details.Call = shownCall(t)
	}
	return s.about(t, status, details), nil
}

func (s *Server) about(t approvals.Ticket, status int, body any) answer {
	a := answer{status: status, header: make(http.Header), body: body}
	a.revalidate(t.Version)
	a.retryAfter(retryAfter(t, s.now()))
	return a
}

// revalidate marks an answer as private to the caller and valid for one version.
func (a answer) revalidate(version int64) {
	a.header.Set("Cache-Control", "private, no-cache")
	a.header["ETag"] = []string{etag(version)} // as the RFC writes it, not as Go would
}

func (a answer) retryAfter(seconds int) {
	if seconds > 0 {
		a.header.Set("Retry-After", strconv.Itoa(seconds))
	}
}

// waited says what became of a preference to wait.
func (a answer) waited(w waiting) {
	a.header.Set("Vary", "Prefer")
	if applied := w.applied(); applied != "" {
		a.header.Set("Preference-Applied", applied)
	}
}

// locate says where the ticket is to be polled.
func (a answer) locate(id string) { a.header.Set("Location", ticketPath(id)) }

func ticketPath(id string) string { return "/v1/tickets/" + id }

// private is the answer of a list: it belongs to the caller, and is not to be kept.
func private(body any) answer {
	return answer{
		status: http.StatusOK, body: body,
		header: http.Header{"Cache-Control": {"private, no-cache"}},
	}
}

// pause is the Retry-After of a ticket of which only the id and state are known. One that is
// approved is read for it: it may be due today or in a week.
func (s *Server) pause(ctx context.Context, ref db.Ref, state approvals.State) int {
	t := approvals.Ticket{State: state, CreatedAt: madeAt(ref.ID), ApprovedAt: s.now()}
	if state == approvals.Approved {
		if whole, err := s.store.Ticket(ctx, ref); err == nil && whole.State == state {
			t = whole
		}
	}
	return retryAfter(t, s.now())
}
