package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/call/display"
	"countersign/internal/concurrency/sleep"
)

const (
	// runRoute scopes the Idempotency-Keys of runs.
	runRoute = "POST /v1/runs"
	// heartbeatSeconds is short, because a heartbeat's response tells the client that the run was stopped.
	heartbeatSeconds = 5
	// A command that succeeded may have left calls that are accepted but not sent. They get unsentGrace before the run ends.
	unsentGrace = 5 * time.Second
	unsentPoll  = 100 * time.Millisecond
)

// runReports are the routes that only a run's own key can use, even after the run has ended.
var runReports = []string{"/v1/runs/:id/heartbeat", "/v1/runs/:id/finish"}

// resolveRunKey sets the caller and the run of a run's key. It sets nothing for an unknown key.
func (s *Server) resolveRunKey(ctx context.Context, x *exchange.Exchange, key, ip string) error {
	id := approvals.RunOfKey(key)
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	t, err := s.store.Ticket(ctx, tickets.Ref{ID: id})
	if err != nil && approvals.ErrorCode(err) != approvals.CodeNotFound {
		return fmt.Errorf("read the run of a key: %w", err)
	}
	if !t.HasRunKey(key) {
		return nil
	}
	if ended := t.RunEnded(s.now()); ended != "" && !x.ReportsRun {
		return endedRunKey(ended)
	}
	caller, k, ok := x.Config.RunCaller(t, s.now())
	if !ok {
		return endedRunKey("the key or the caller that started its run has expired or was removed")
	}
	if addr, _ := netip.ParseAddr(ip); !k.MayFrom(addr) {
		s.reportWrongNetwork(ctx, caller, k, ip)
		return nil
	}
	x.Caller, x.APIKey, x.Run, x.Ref = restrictToKey(caller, k), k, &t, "run "+id
	return nil
}

func endedRunKey(why string) error {
	return problem.New(problem.Unauthenticated, "this key no longer works: %s; ask for a new run", why).
		With("WWW-Authenticate", `Bearer realm="countersign", error="invalid_token"`).Because(problem.ErrKnownKey)
}

// RequestRun opens the ticket of a run, or returns the one that the Idempotency-Key opened before.
func (o operations) RequestRun(c echo.Context, _ RequestRunParams) error {
	ctx, x := requestOf(c)
	var body RunRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	if x.Run != nil {
		return errNestedRun()
	}
	key, err := idempotencyKey(x.Key, x.Body)
	if err != nil {
		return err
	}
	key.Route = runRoute
	key = x.BindKey(key)
	result, err := o.openRun(ctx, x, body, key)
	if err != nil { // as in replayOrRefuse
		earlier, missing := o.store.Keyed(ctx, x.Caller.Name, key)
		if missing != nil {
			return err
		}
		result = tickets.SubmitResult{Ticket: earlier, Replayed: true}
	}
	x.Ticket, x.Replayed = result.Ticket.ID, result.Replayed
	response, err := o.submitResponse(ctx, x, result.Ticket, result.Replayed, exchange.Wait{})
	if err != nil {
		return err
	}
	return response.write(c.Response())
}

func errNestedRun() error {
	return problem.New(problem.ScopeMissing, "a run's key cannot ask for or start a run; use the caller's own key")
}

func (o operations) openRun(ctx context.Context, x *exchange.Exchange, body RunRequest, key tickets.IdempotencyKey) (tickets.SubmitResult, error) {
	if items := checkRunRequest(x, body); len(items) > 0 {
		return tickets.SubmitResult{}, problem.List(problem.ValidationFailed, items[:min(len(items), problem.MaxItems)])
	}
	options := SubmitRequest{Justification: body.Justification, OnBehalfOf: body.OnBehalfOf, Metadata: body.Metadata, Callback: body.Callback}.options()
	call := approvals.RunRequest{Command: body.Command, Files: runFiles(body.Files), Show: body.Show}.Call(body.Name)
	submission, err := o.gate.Prepare(ctx, x.Client, call, options)
	if err != nil {
		return tickets.SubmitResult{}, err
	}
	submission.Callback = x.Config.CallbackFor(x.Caller, submission)
	now := o.now()
	plan := x.Config.PlanRun(x.Caller.Name, submission.OnBehalfOf, body.Name, now)
	plan.Redact = display.WithGuess(plan.Redact, call)
	plan = gate.Justify(x.Config, plan, submission.Justification, gate.ViaRun)
	result, err := o.store.Submit(ctx, tickets.SubmitRequest{
		Submission: submission, Key: key, Plan: plan, Directory: x.Config.Directory().At(now), Quota: x.Caller.Limits.Open, Traceparent: x.Trace,
	})
	if err != nil {
		return result, fmt.Errorf("open a run: %w", err)
	}
	return result, nil
}

var sha256Pattern = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

func checkRunRequest(x *exchange.Exchange, body RunRequest) (items []problem.Item) {
	var names []string
	for _, r := range x.Config.RunsOf(x.Caller.Name) {
		names = append(names, r.Name)
	}
	switch {
	case len(names) == 0:
		items = append(items, problem.Item{Pointer: "#/name", Detail: "this caller has no runs; list it under a run's callers in the configuration"})
	case !slices.Contains(names, body.Name):
		items = append(items, problem.Item{Pointer: "#/name", Detail: "this caller has no run of that name; it has: " + strings.Join(names, ", ")})
	}
	for i, f := range body.Files {
		if f.Name == "" {
			items = append(items, problem.Item{Pointer: fmt.Sprintf("#/files/%d/name", i), Detail: "is required"})
		}
		if !sha256Pattern.MatchString(f.Sha256) {
			items = append(items, problem.Item{Pointer: fmt.Sprintf("#/files/%d/sha256", i), Detail: "must be a SHA-256 in 64 hex digits"})
		}
	}
	return items
}

func runFiles(files []RunFile) (out []approvals.RunFile) {
	for _, f := range files {
		out = append(out, approvals.RunFile{Name: f.Name, SHA256: strings.ToLower(f.Sha256)})
	}
	return out
}

// StartRun uses up the approval of a run, and returns the run's key.
func (o operations) StartRun(c echo.Context, id string, _ StartRunParams) error {
	ctx, x := requestOf(c)
	var body RunStartRequest
	if err := bindOptional(c, &body); err != nil {
		return err
	}
	if x.Run != nil {
		return errNestedRun()
	}
	t, err := o.findRun(ctx, x, id)
	if err != nil {
		return err
	}
	if r := x.Requester; r != nil && (r.Refusal != "" || !x.Config.Directory().Was(r.Person, t.OnBehalfOf, t.CreatedAt)) {
		return problem.New(problem.Conflict, "this token does not name the person for whom the run was approved; ask for a new run")
	}
	if err := o.prepareStart(ctx, t); err != nil {
		return err
	}
	start := approvals.RunStart{Nonce: x.Key, Command: body.Command, Files: runFiles(body.Files), CallerKey: x.APIKey.ID()}
	noLanes := func(approvals.Ticket) []execution.Lane { return nil }
	t, err = o.store.Claim(ctx, id, noLanes, func(t approvals.Ticket, verify func() error, now time.Time) (approvals.Transition, error) {
		unproven := verify()
		if errors.Is(unproven, tickets.ErrEventKeyMissing) { // the ticket is usable again once the key is configured
			return approvals.Transition{}, unproven
		}
		config, err := o.policy().Agreed(t)
		if err != nil {
			return approvals.Transition{}, err
		}
		if missing := config.Missing(t); missing != "" && t.State == approvals.Approved {
			return approvals.Transition{}, &approvals.Error{Code: approvals.CodeConflict, Message: "the run was not started, because " + outcome.ConfigLacks + missing}
		}
		start := start
		start.Unproven = unproven != nil
		return t.StartRun(x.Actor(), start, config.Directory(), config.Today(t), now)
	})
	if err != nil {
		return refusedStart(err, t)
	}
	response, err := o.ticketResponse(ctx, x, http.StatusOK, t)
	if err != nil {
		return err
	}
	details, _ := response.body.(*TicketDetails)
	response.header = http.Header{"Cache-Control": {"no-store"}}
	response.body = StartedRun{Key: t.RunKey(x.Key), HeartbeatSeconds: heartbeatSeconds, Ticket: *details}
	return response.write(c.Response())
}

// prepareStart makes sure that this process can judge the approvals of a run. Otherwise the start would use them up.
func (o operations) prepareStart(ctx context.Context, t approvals.Ticket) error {
	if t.State != approvals.Approved {
		return nil
	}
	if o.fresh != nil {
		if err := o.fresh(ctx, t); err != nil {
			return problem.New(problem.Unavailable, "the approvers cannot be confirmed now, so the run was not started; try again").RetryAfter(5 * time.Second).Because(err)
		}
	}
	config := o.policy().Digest
	if config == t.Plan.PolicyDigest {
		return nil
	}
	newer, err := o.store.NewerConfigs(ctx, config)
	if err == nil && slices.Contains(newer, t.Plan.PolicyDigest) {
		return problem.New(problem.Unavailable, "this server has not loaded the run's configuration yet; try again").RetryAfter(time.Second)
	}
	return err
}

func refusedStart(err error, t approvals.Ticket) error {
	refusal, _ := errors.AsType[*approvals.Error](err)
	switch {
	case errors.Is(err, execution.ErrHalted):
		return problem.New(problem.Unavailable, "an operator has halted all calls, so the run was not started; try again later").RetryAfter(10 * time.Second).Because(err)
	case errors.Is(err, execution.ErrLogHeld), errors.Is(err, tickets.ErrLogUnchecked), errors.Is(err, tickets.ErrEventKeyMissing):
		return problem.New(problem.Unavailable, "the audit log cannot be checked now, so the run was not started; try again later").RetryAfter(2 * time.Second).Because(err)
	case refusal != nil && refusal.Code == approvals.CodeStalePolicy:
		err = problem.New(problem.Conflict, "%s", refusal.Message)
	}
	return fmt.Errorf("start a run: %w", withState(err, t.State))
}

// findRun reads the ticket of a run that the client may see.
func (o operations) findRun(ctx context.Context, x *exchange.Exchange, id string) (approvals.Ticket, error) {
	ref, err := o.gate.FindTicket(ctx, x.Client, id)
	if err != nil {
		return approvals.Ticket{}, err
	}
	t, err := o.store.Ticket(ctx, ref)
	switch {
	case err != nil:
		return t, fmt.Errorf("read ticket %s: %w", id, err)
	case t.Plan.Run == nil:
		return t, problem.New(problem.Conflict, "this ticket is a call, not a run; cancel ends a call")
	}
	return t, nil
}

// ownRun refuses every key but that of the run itself. Other jobs of the same caller cannot speak for the run.
func (o operations) ownRun(ctx context.Context, x *exchange.Exchange, id string) error {
	if x.Run != nil && x.Run.ID == id {
		x.Ticket = id
		return nil
	}
	if _, err := o.findRun(ctx, x, id); err != nil {
		return err
	}
	return problem.New(problem.Conflict, "only the run's own key can report on it; use the key that its start returned")
}

// HeartbeatRun keeps a run alive. After its end, heartbeats do not count, so its ticket soon ends too.
func (o operations) HeartbeatRun(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	if err := o.ownRun(ctx, x, id); err != nil {
		return err
	}
	if x.Run.Running(o.now()) {
		if err := o.store.RunHeartbeat(ctx, id); err != nil {
			return fmt.Errorf("record a heartbeat: %w", err)
		}
	}
	return o.respondTicket(c, *x.Run)
}

// FinishRun records the exit status of a run's command.
func (o operations) FinishRun(c echo.Context, id string, p FinishRunParams) error {
	ctx, x := requestOf(c)
	var body RunFinishRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	if err := o.ownRun(ctx, x, id); err != nil {
		return err
	}
	if body.ExitStatus == nil {
		return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/exit_status", Detail: "is required"}})
	}
	if *body.ExitStatus == 0 && x.Run.Grant.Used > 0 {
		o.awaitUses(ctx, id)
	}
	if p.CountersignTimeLimit && x.Run.Running(o.now()) { // so that a command that cleaned up and exited with 0 is no success
		end := approvals.GrantEnd{State: approvals.GrantExpired, Run: approvals.RunTimeLimit}
		if _, err := o.store.EndGrant(ctx, tickets.Ref{ID: id}, x.Actor(), end, x.Config.Directory()); err != nil {
			return fmt.Errorf("end the run %s: %w", id, err)
		}
	}
	t, err := o.store.FinishRun(ctx, tickets.Ref{ID: id}, x.Actor(), *body.ExitStatus, x.Config.Directory())
	if err != nil {
		return fmt.Errorf("finish the run %s: %w", id, withState(err, t.State))
	}
	return o.respondTicket(c, t)
}

// awaitUses waits a moment for the calls of a run that are not sent yet.
func (o operations) awaitUses(ctx context.Context, id string) {
	for range min(unsentGrace, o.timeout/2) / unsentPoll {
		if unsent, err := o.store.UnsentUses(ctx, id); err != nil || !unsent {
			return // finishing reports the error
		}
		sleep.For(ctx, unsentPoll)
	}
}

// StopRun ends a started run, or cancels one that was not started.
func (o operations) StopRun(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body CancelRequest
	if err := bindOptional(c, &body); err != nil {
		return err
	}
	t, err := o.findRun(ctx, x, id)
	if err != nil {
		return err
	}
	if t, err = x.User().Revoke(ctx, o.store, t, body.Reason); err != nil {
		return fmt.Errorf("stop the run %s: %w", id, err)
	}
	return o.respondTicket(c, t)
}

// ListRuns lists the runs that were started and have not ended, oldest first.
func (o operations) ListRuns(c echo.Context, p ListRunsParams) error {
	running := func(t approvals.Ticket) bool { return t.Running(o.now()) }
	page, next, err := o.grantPage(c.Request().Context(), p.PageSize, p.PageToken, running)
	if err != nil {
		return err
	}
	out := RunList{Items: []TicketSummary{}, NextPageToken: next}
	for _, t := range page {
		out.Items = append(out.Items, o.summary(t))
	}
	return privateResponse(out).write(c.Response())
}

// renderRun renders the run of a ticket, or returns nil.
func renderRun(t approvals.Ticket, now time.Time) *Run {
	scope := t.Plan.Run
	if scope == nil {
		return nil
	}
	out := &Run{
		Name: scope.Name, Covers: make([]RunCover, 0, len(scope.Covers)), MaxDurationSeconds: int64(scope.MaxDuration / time.Second),
		MaxCalls: scope.MaxCalls, Ended: string(t.RunEnd(now)),
	}
	for _, cover := range scope.Covers {
		if cover.When != "" { // callers may not read the policy
			cover.When = "the rule's condition holds"
		}
		out.Covers = append(out.Covers, RunCover{Rule: cover.Rule, Upstreams: cover.Upstreams, Calls: cover.String()})
	}
	if g := t.Grant; g != nil {
		out.Calls, out.EndsAt, out.ExitStatus = g.Used, Timestamp{g.ExpiresAt}, g.Run.ExitStatus
		if g.Ended != nil {
			out.StoppedBy, out.Reason = g.Ended.By, g.Ended.Reason
		} else if t.Ending != nil && t.Ending.Late { // a worker records the end a moment later
			out.StoppedBy, out.Reason = t.Ending.By.Name, t.Ending.Reason
		}
	}
	return out
}

// renderInRun renders the run that covers a call, or returns nil.
func renderInRun(t approvals.Ticket) *InRun {
	if !t.UsesGrant() || t.Grant.Run == nil {
		return nil
	}
	return &InRun{ID: t.Grant.ID, Name: t.Grant.Run.Name, Use: t.Grant.Used}
}
