package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
)

// GetTicketResult returns the upstream's response, wrapped in JSON or raw, after a long poll if the client asks for one.
func (o operations) GetTicketResult(c echo.Context, id string, p GetTicketResultParams) error {
	ctx, x := requestOf(c)
	raw, known, err := resultForm(p)
	if err != nil {
		return err
	}
	wait, err := exchange.ParseWait(p.Wait, p.Prefer, o.maxWait)
	if err != nil {
		return err
	}
	ref, err := o.gate.FindShown(ctx, x.Client, id)
	if err != nil {
		return err
	}
	if err := o.checkResultReader(ctx, x, ref); err != nil {
		return err
	}
	version, state, err := o.gate.Await(ctx, x.Client, ref, wait.Length, func(_ int64, state approvals.State) bool { return state.Final() })
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	if wait.Length > 0 {
		if err := o.checkStillRunning(ctx, x); err != nil {
			return err
		}
	}
	if !state.Final() {
		return o.respondNotDone(c, ref)
	}
	return o.respondResult(c, ref, version, state, raw, known)
}

// checkResultReader returns a refusal unless a client who sees a ticket may also read its result.
func (o operations) checkResultReader(ctx context.Context, x *exchange.Exchange, ref tickets.Ref) error {
	if err := o.mayReadResult(ctx, x, ref); err != nil {
		return err
	}
	if x.SeesAll() && !x.IsOperator() { // an auditor keeps the ticket, but not the result of their own call
		return o.gate.CheckRetention(ctx, x.Client, ref)
	}
	return nil
}

// respondResult responds with the result of a ticket that is done.
func (o operations) respondResult(c echo.Context, ref tickets.Ref, version int64, state approvals.State, raw bool, known etags) error {
	ctx, x := requestOf(c)
	tag := etag(version)
	if raw {
		tag = rawTag(version)
	}
	if known.lists(tag) {
		return notModified(tag).write(c.Response())
	}
	result, err := o.store.ReadResult(ctx, ref, x.Actor())
	if err == nil || approvals.ErrorCode(err) == approvals.CodeNotFound {
		if err := o.gate.HandOverByID(ctx, x.Client, ref.ID); err != nil {
			return err
		}
	}
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		f := problem.New(problem.NoResult, "the ticket is %s and has no upstream response", state)
		f.State = state
		return f
	case err != nil:
		return fmt.Errorf("read the result of ticket %s: %w", ref.ID, err)
	}
	if known.any {
		return notModified(tag).write(c.Response())
	}
	if raw {
		return writeRawResult(c.Response(), result, tag)
	}
	a := privateResponse(renderResult(result))
	a.setETag(tag)
	a.header["AsyncResult"] = []string{strconv.Itoa(result.Status)}
	return a.write(c.Response())
}

// resultForm parses the raw parameter and If-None-Match.
func resultForm(p GetTicketResultParams) (raw bool, known etags, err error) {
	if p.Raw != "" && p.Raw != "true" && p.Raw != "false" {
		return false, etags{}, problem.BadParameter("raw", "raw must be true or false")
	}
	known, err = parseETags("If-None-Match", p.IfNoneMatch)
	return p.Raw == "true", known, err
}

// notModified returns a 304.
func notModified(tag string) response {
	res := response{status: http.StatusNotModified, header: http.Header{"Cache-Control": {"private, no-cache"}}}
	res.header["ETag"] = []string{tag}
	return res
}

// respondNotDone responds with 202 and the ticket. If the ticket has just ended, the client sees that and asks again.
func (o operations) respondNotDone(c echo.Context, ref tickets.Ref) error {
	ctx := c.Request().Context()
	t, err := o.store.Ticket(ctx, ref)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	return o.respondUnfinished(c, t)
}

func renderResult(r approvals.Result) Result {
	body := r.Render()
	out := Result{
		Status: body.Status, Headers: make([]Header, 0, len(body.Headers)), Body: body.Body, BodyBase64: body.BodyBase64,
		Truncated: body.Truncated, Size: body.Size, Digest: body.Digest, DurationMs: body.DurationMS,
		ExecutedAt: Timestamp{body.ExecutedAt},
	}
	for _, h := range body.Headers {
		out.Headers = append(out.Headers, Header(h))
	}
	return out
}
