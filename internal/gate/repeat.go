package gate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

// This file keeps one call from being two successes. The store decides with [repeat.Decide] whether a request joins an
// earlier ticket, and makes it that ticket's only waiter. The request then renews its lease while it waits, records the
// delivery before its client sees a response, and departs if it delivered nothing.

// joinOf says which earlier tickets a held request may join. It returns nil if it can join none.
func joinOf(c *Client, r Request) *db.Join {
	submit, key := r.Submit, ""
	if submit.Key.Route != unkeyedRoute {
		key = submit.Key.Key
	}
	waiting := &repeat.Request{
		Effect: r.Effect, Hints: &repeat.Hints{ToolReads: r.ToolReads, CallReads: c.Config.Reads}, MayRead: c.APIKey.May(policy.ScopeRead),
		MaySkipCard: AnyPlan(submit, func(p approvals.Plan) bool { return len(p.Stages) == 0 || p.Grants != nil || p.InRun != nil }),
		OnRepeat:    onRepeat(c, r, submit.Plan),
		Denied:      submit.Plan.Action == approvals.ActionDeny && len(submit.Candidates) == 0,
	}
	if call := submit.Submission.Call; r.Upstream.Protocol != policy.ProtocolMCP {
		waiting.Effect = repeat.EffectOf(call)
		if waiting.Effect != repeat.Reads && c.Config.Reads(call) {
			waiting.Effect = repeat.Reads
		}
	}
	// An allowed read does no harm if it is repeated, and its client wants a fresh response.
	allowedRead := waiting.Effect == repeat.Reads && submit.Plan.Action == approvals.ActionAllow
	onlyByKey := waiting.Denied || allowedRead
	if onlyByKey && key == "" {
		return nil
	}
	waiting.Identity = repeat.Identify(submit.Submission, r.Upstream.Preset)
	waiting.Hints.OtherDigests = waiting.Aliases(submit.Submission, c.Run, r.FormerHeaders)
	if submit.Plan.InRun != nil {
		waiting.CoveredSince = c.Run.ExecutionStartedAt
	}
	waiting.Key = repeat.KeyOfClient(key, r.UserAgent, waiting.Identity)
	waiting.ForwardsKey = r.Upstream.Preset != "" && slices.ContainsFunc(submit.Submission.Call.Headers, func(h approvals.Header) bool {
		return strings.EqualFold(h.Name, "Idempotency-Key")
	})
	join := &db.Join{Mode: db.JoinUncollected, Request: waiting.Digest, Keyed: key != "", Waiting: waiting}
	if onlyByKey || waiting.Key == repeat.ChosenKey {
		join.Mode = db.JoinByKey
	}
	return join
}

// IsRead reports whether a method only reads.
func IsRead(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// sameSelectors reports whether two calls select the same account, target, object version and mode.
func sameSelectors(a, b approvals.Call) bool {
	selectors := func(call approvals.Call) []approvals.Header {
		return slices.DeleteFunc(slices.Clone(call.Headers), func(h approvals.Header) bool { return !callcheck.Selector(h.Name) })
	}
	return slices.Equal(selectors(a), selectors(b))
}

// TakenOver reports whether the ticket's outcome belongs to another request.
func (h *Call) TakenOver() bool {
	return h.delivery() == takenOver || h.waiter.Caveat == repeat.OtherKey
}

// delayed reports whether a repeat can join the ticket although its call has a response.
func (h *Call) delayed() bool { return h.Joined || h.heldBack || len(h.Ticket.Decisions) > 0 }

// watchWaiter renews the request's lease until stop is called. The returned context ends if the request is taken over.
func (h *Call) watchWaiter(ctx context.Context) (_ context.Context, stop func()) {
	if h.delivery() == untracked || h.Ticket.Done() {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		ticker := time.NewTicker(repeat.RenewEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if !h.renew(ctx) {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// renew returns false if the request was taken over. It ignores a failure of the store, because the delivery checks again.
func (h *Call) renew(ctx context.Context) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state.delivery == waiting {
		bounded, cancel := context.WithTimeout(ctx, h.gate.Timeout)
		defer cancel()
		if current, err := h.gate.Store.RenewWaiter(bounded, h.waiter); err == nil && !current {
			h.state = h.state.next(replaced{})
		}
	}
	return h.state.delivery != takenOver
}

var errTakenOver = errors.New("a newer request took over the ticket")

// recordDelivery records the delivery in the store, unless the client has left or the request was taken over.
func (h *Call) recordDelivery(ctx context.Context, e deliveryRecorded, errorFor time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := ctx.Err(); err != nil && h.state.delivery != takenOver {
		return err
	}
	// The write must not outlive this function, or it could follow the departure.
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.gate.Timeout)
	defer cancel()
	switch current, err := h.gate.Store.Deliver(bounded, h.waiter, errorFor); {
	case err != nil:
		return err
	case !current:
		h.state = h.state.next(replaced{})
		return errTakenOver
	}
	h.state = h.state.next(e)
	return nil
}

// deliveringSink records the delivery before it passes on a response. If it cannot, the client gets none of it.
type deliveringSink struct {
	sink   Sink
	record func(deliveryRecorded) error
	// mustFinish means that a client which leaves before the end of the body has not got the result.
	mustFinish bool
}

func (s deliveringSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	events := slices.ContainsFunc(headers, func(h approvals.Header) bool {
		return strings.EqualFold(h.Name, "Content-Type") && strings.HasPrefix(strings.ToLower(h.Value), "text/event-stream")
	})
	if err := s.record(deliveryRecorded{stream: length < 0 && (events || !s.mustFinish)}); err != nil {
		return failingWriter{err}
	}
	return s.sink.Head(status, headers, length)
}

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

// guardSink wraps the sink of a delayed call that this request sends.
func (h *Call) guardSink(ctx context.Context, sink Sink) Sink {
	if h.delivery() == untracked {
		return sink
	}
	return deliveringSink{
		sink: sink, mustFinish: h.Ticket.SentOnRepeat() && h.effect() != repeat.Reads,
		record: func(e deliveryRecorded) error { return h.recordDelivery(ctx, e, 0) },
	}
}

// Handover describes how a client gets its outcome.
type Handover struct {
	// Incomplete means that the client gets an error because the stored response is cut.
	Incomplete bool
	// Unconfirmed means that the client may have given up without closing its connection.
	Unconfirmed bool
	// WithResult means that the stored response goes to the client together with a [Call.Caveat].
	WithResult bool
}

// joinsFor returns how long a repeat still joins the ticket after its outcome is handed over. Clients retry these
// outcomes by themselves, which would open a second card or send the call again.
func (h *Call) joinsFor(how Handover, now time.Time) time.Duration {
	t := h.Ticket
	switch {
	case h.waiter.Caveat == repeat.MayBeUndone:
		return 0
	case h.waiter.Caveat == repeat.EndedEarlier && !how.WithResult:
		return repeat.RetryPause
	case how.Incomplete && h.effect() != repeat.Reads && !t.SentOnRepeat():
		return max(repeat.RetryPause, t.FinishedAt.Add(repeat.UnknownWindow).Sub(now))
	case how.Incomplete, t.State == approvals.OutcomeUnknown:
		return repeat.RetryPause
	case t.State == approvals.Denied && h.delayed():
		return max(min(repeat.RetryPause, t.FinishedAt.Add(repeat.RetrySpan).Sub(now)), 0)
	case how.Unconfirmed && h.delayed():
		return repeat.UnconfirmedWindow
	}
	return 0
}

// Deliver records that the client is about to get the outcome, so that the same request is a new call. Call it before
// any part of the response is written, and respond with its error if there is one.
func (h *Call) Deliver(ctx context.Context, how Handover) error {
	t, now := h.Ticket, h.gate.Now()
	errorFor := h.joinsFor(how, now)
	isWaiter := h.delivery() != untracked
	joinsByRequest := h.request.Join != nil && h.request.Join.Mode != db.JoinByKey
	switch {
	case !isWaiter && (h.resumed || joinsByRequest):
		var until time.Time
		if errorFor > 0 {
			until = now.Add(errorFor)
		}
		return h.gate.collect(ctx, t.ID, until)
	case !isWaiter, !h.delayed() && errorFor == 0:
		return nil
	}
	err := h.recordDelivery(ctx, deliveryRecorded{}, errorFor)
	switch {
	case !errors.Is(err, errTakenOver):
		return err
	case t.Done() && t.Result == nil && t.State != approvals.Succeeded:
		return nil // any number of requests may get a denial or an unknown outcome
	}
	return h.TakenOverError()
}

func (h *Call) effect() repeat.Effect {
	if h.request.Join != nil {
		return h.request.Join.Waiting.Effect
	}
	return repeat.EffectOf(h.Ticket.Call)
}

// AwaitRepeat records that the client is told that its call is still waiting. It reports whether an identical request
// will join the ticket.
func (h *Call) AwaitRepeat(ctx context.Context) (joins bool) {
	if ctx.Err() != nil {
		return false // the client has left, and is told nothing
	}
	if h.delivery() == untracked {
		hasChosenKey := h.request.Join != nil && h.request.Join.Waiting.Key == repeat.ChosenKey
		return hasChosenKey || h.Ticket.State.Open()
	}
	return h.depart(ctx, holdExpired{}) || h.delayed() || h.Ticket.State.Open()
}

// Close ends the request's part in its ticket. broken means that the client did not get the whole response. A repeat can
// then still join the ticket.
func (h *Call) Close(ctx context.Context, broken bool) {
	settled := h.Ticket.Done() && h.Ticket.State != approvals.OutcomeUnknown
	h.depart(ctx, closed{broken: broken, clientLeft: ctx.Err() != nil, delayed: h.delayed(), heldBack: h.heldBack, settled: settled})
}

// departures says what the store records when a request enters one of these states.
var departures = map[delivery]repeat.Departure{
	toldToRepeat: repeat.ToldToRepeat, abandoned: repeat.ToldToRepeat, served: repeat.Served, left: repeat.Left,
}

// depart applies an event that may end the request's wait, and records the departure if it does.
func (h *Call) depart(ctx context.Context, e event) (recorded bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.state.delivery
	h.state = h.state.next(e)
	how, departs := departures[h.state.delivery]
	if !departs || h.state.delivery == before {
		return false
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.gate.Timeout/3)
	defer cancel()
	err := h.gate.Store.Depart(bounded, h.waiter, how)
	if err != nil {
		h.gate.Log.WarnContext(ctx, "cannot record that a request has ended", slog.String("ticket_id", h.waiter.TicketID), slog.Any("error", err))
	}
	return err == nil
}

// Repeats reports whether the request joined a ticket by being equal to an earlier one, or by its key.
func (h *Call) Repeats() bool { return h.Joined && !h.resumed }

// ReplaysFailure reports whether the request got the failed ticket of an earlier one, and a retry with its key would get
// that ticket again.
func (h *Call) ReplaysFailure() bool {
	t, join := h.Ticket, h.request.Join
	if !h.Joined || join == nil || !join.Keyed || t.State != approvals.Failed || t.Result == nil {
		return false
	}
	return !repeat.SendsAgain(*join.Waiting, repeat.Earlier{State: t.State, Status: t.Result.Status, Delayed: len(t.Decisions) > 0})
}

// Uncollected returns the caller's latest identical call that was sent, and whose outcome no client has got. The caller
// may believe that this request joined it.
func (h *Call) Uncollected(ctx context.Context) (_ repeat.Past, found bool) {
	if ctx.Err() != nil {
		return repeat.Past{}, false // the client has left
	}
	ctx, cancel := context.WithTimeout(ctx, h.gate.Timeout/3)
	defer cancel()
	history, err := h.gate.Store.CallHistory(ctx, h.Ticket, h.Upstream.Preset)
	if err != nil {
		h.gate.Log.WarnContext(ctx, "cannot look for an earlier identical call", slog.String("ticket_id", h.Ticket.ID), slog.Any("error", err))
	}
	for _, past := range history.Sent {
		if past.Uncollected {
			return past, true
		}
	}
	return repeat.Past{}, false
}

// Age returns how old the outcome is, if it was stored before the request arrived.
func (h *Call) Age() (age time.Duration, stored bool) {
	return max(h.gate.Now().Sub(h.Ticket.FinishedAt), 0).Truncate(time.Second), h.arrivedLate
}

// AgeNotice says in words what Age returns.
func (h *Call) AgeNotice() string {
	age, _ := h.Age()
	return fmt.Sprintf("Countersign: this result was stored %s ago, at %s, for ticket %s. The call was not sent again for this request.",
		age, h.Ticket.FinishedAt.UTC().Format(time.RFC3339), h.Ticket.ID)
}

// Caveat returns what the client must be told instead of a success, or "". how is what [Call.Deliver] was given.
func (h *Call) Caveat(how Handover) string {
	age, _ := h.Age()
	made := fmt.Sprintf("The call was NOT made again. An identical call WAS made %s ago, as ticket %s", age, h.Ticket.ID)
	const again = " To make the call again on purpose, send the same request once more: that is a new call."
	switch caveat := h.waiter.Caveat; {
	case caveat == repeat.NoCaveat, how.Incomplete && caveat != repeat.MayBeUndone: // a cut response is an error of its own
		return ""
	case caveat == repeat.MayBeUndone:
		return made + ". A later write may have undone it, so check the upstream." + again
	case caveat == repeat.EndedEarlier && !how.WithResult:
		return made + ", but no client received its result."
	}
	return made + ". If this is a retry after a timeout, that was your call, and no further retry is needed." + again
}

// Collect records that a caller is about to get the result of its finished ticket from the REST API, so that a repeat
// of the call through the proxy or MCP is a new call. A person who reads the outcome is not that caller.
func (g *Gate) Collect(ctx context.Context, c *Client, ticketID string) error {
	holdsRequests := func(name string) bool {
		u, _ := c.Config.Upstream(name)
		return u.Preset != "" || u.MCP != nil || u.Protocol == policy.ProtocolMCP
	}
	if !slices.ContainsFunc(c.Caller.Upstreams, holdsRequests) {
		return nil
	}
	return g.collect(ctx, ticketID, time.Time{})
}

func (g *Gate) collect(ctx context.Context, ticketID string, until time.Time) error {
	if err := ctx.Err(); err != nil {
		return err // the client has left
	}
	bounded, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	return g.Store.Collect(bounded, ticketID, until)
}
