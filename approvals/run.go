package approvals

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/approvals/outcome"
)

// A run is a ticket that approves a whole command. Its call is never sent: it only describes the command. Starting the
// run takes the place of the send intent, and creates a grant. The calls that the command makes are uses of that grant.

const (
	// RunMethod is the method of a run's ticket, which has no upstream.
	RunMethod = "RUN"
	// MaxRunCalls is the highest limit that a run can have.
	MaxRunCalls = 10_000
	// RunTimeout is how long a run lasts without a heartbeat.
	RunTimeout = time.Minute
	// RunKeyPrefix is the prefix of every run's key.
	RunKeyPrefix = "csr_"

	commitRunKey = "countersign-run-key/v1"
	// runWorker and the ticket's id name the claim of a started run.
	runWorker = "run:"
)

// RunScope is what the approval of a run allows.
type RunScope struct {
	Name string `json:"name"`
	// Covers are the rules whose calls need no further approval. Without any, the run only gates the start of a command.
	Covers      []RunCover    `json:"covers,omitempty"`
	MaxDuration time.Duration `json:"max_duration"`
	MaxCalls    int           `json:"max_calls,omitempty"`
	// Digest changes with the limits, with the calls that reach the covered rules, and with their upstreams.
	Digest string `json:"digest"`
}

// RunCover is what one covered rule matches. An empty field matches everything.
type RunCover struct {
	Rule       string   `json:"rule"`
	Upstreams  []string `json:"upstreams"`
	Methods    []string `json:"methods,omitempty"`
	Path       string   `json:"path,omitempty"`
	Operations []string `json:"operations,omitempty"`
	Tools      []string `json:"tools,omitempty"`
	Reads      *bool    `json:"reads,omitempty"`
	When       string   `json:"when,omitempty"`
}

// String returns text such as "POST, PUT on cluster, path /api/**".
func (c RunCover) String() string {
	what, where := "any method", ", any path"
	if len(c.Methods) > 0 {
		what = strings.Join(c.Methods, ", ")
	}
	if c.Path != "" {
		where = ", path " + c.Path
	}
	if len(c.Tools) > 0 {
		what, where = "tools "+strings.Join(c.Tools, ", "), ""
	}
	text := what + " on " + strings.Join(c.Upstreams, ", ") + where
	if len(c.Operations) > 0 {
		text += ", operations " + strings.Join(c.Operations, ", ")
	}
	if c.Reads != nil {
		text += map[bool]string{true: ", only reads", false: ", except reads"}[*c.Reads]
	}
	if c.When != "" {
		text += ", when " + c.When
	}
	return text
}

// RunRef names the run whose key submitted a call under a covered rule.
type RunRef struct {
	// ID is the run's ticket.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Digest is the [RunScope.Digest] under the configuration that planned the call.
	Digest string `json:"digest"`
}

// RunRequest is the body of a run's ticket. The requester states it, and the gate cannot check it.
type RunRequest struct {
	Command []string  `json:"command,omitempty"`
	Files   []RunFile `json:"files,omitempty"`
	// Show is a text for the approvers, such as a plan.
	Show string `json:"show,omitempty"`
}

// RunFile is a file that the approval is bound to.
type RunFile struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
}

// Call returns the call of a ticket that asks for the named run.
func (r RunRequest) Call(name string) Call {
	var body strings.Builder
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // approvers read "a && b"
	_ = encoder.Encode(r)        // strings always encode
	return Call{
		Method: RunMethod, Path: "/" + name, Headers: []Header{{Name: "Content-Type", Value: "application/json"}},
		Body: []byte(strings.TrimSpace(body.String())),
	}
}

// RunRequest returns what the requester of a run stated, without redactions. It is zero if the ticket has no body.
func (t Ticket) RunRequest() (r RunRequest) {
	if t.Plan.Run == nil || json.Unmarshal(t.Call.Body, &r) != nil {
		return RunRequest{}
	}
	return r
}

// GrantRun is the part of a [Grant] that only a run has.
type GrantRun struct {
	Name string `json:"name"`
	// Rules are the covered rules.
	Rules []string `json:"rules,omitempty"`
	// KeyHash is the SHA-256 of the run's key, in hex.
	KeyHash string `json:"key_sha256"`
	// CallerKey identifies the caller's key that started the run. It is "" for a token.
	CallerKey string `json:"caller_key,omitempty"`
	// ExitStatus is nil until the caller reports it.
	ExitStatus *int `json:"exit_status,omitempty"`
}

// RunEnd says why a run's key no longer makes calls.
type RunEnd string

// The ways in which a run ends.
const (
	RunExited    RunEnd = "exited"
	RunLost      RunEnd = "lost"
	RunStopped   RunEnd = "stopped"
	RunTimeLimit RunEnd = "time_limit"
	RunCallLimit RunEnd = "call_limit"
	// RunInvalid means that an approver no longer qualifies, or the configuration has changed.
	RunInvalid RunEnd = "invalid"
)

// runEnd returns the end of a grant as the end of its run.
func (e GrantEnd) runEnd() RunEnd {
	switch {
	case e.Run != "":
		return e.Run
	case e.State == GrantRevoked:
		return RunStopped
	case e.State == GrantExpired:
		return RunTimeLimit
	case e.State == GrantExhausted:
		return RunCallLimit
	}
	return RunInvalid
}

// ofRun describes the end of a run, such as "it was stopped by ana".
func (e GrantEnd) ofRun() string {
	text := map[RunEnd]string{
		RunExited: "its command exited", RunLost: "its heartbeats stopped", RunStopped: "it was stopped",
		RunTimeLimit: "it reached its time limit, max_duration", RunCallLimit: "it reached its limit of calls, max_calls",
		RunInvalid: "it is no longer valid",
	}[e.runEnd()]
	if e.By != "" {
		text += " by " + e.By
	}
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}

// started reports whether the ticket is a run that was started.
func (t Ticket) started() bool { return t.Plan.Run != nil && t.OwnsGrant() }

// runOver returns the end of a started run, whether or not it is recorded yet, or nil.
func (t Ticket) runOver(now time.Time) *GrantEnd {
	switch {
	case !t.started():
		return nil
	case t.Grant.Ended != nil:
		return t.Grant.Ended
	case !t.CancelRequestedAt.IsZero():
		cancel := t.lateCancel()
		return &GrantEnd{State: GrantRevoked, By: cancel.By.Name, Reason: cancel.Reason}
	case t.State != Executing:
		return &GrantEnd{State: GrantExpired, Run: RunLost}
	case !now.Before(t.Grant.ExpiresAt):
		return &GrantEnd{State: GrantExpired}
	}
	return nil
}

// RunEnd says why a started run has ended. It is "" before that, and for any other ticket.
func (t Ticket) RunEnd(now time.Time) RunEnd {
	if end := t.runOver(now); end != nil {
		return end.runEnd()
	}
	return ""
}

// RunEnded is [Ticket.RunEnd] as a sentence, such as "the run has ended (it was stopped by ana)".
func (t Ticket) RunEnded(now time.Time) string {
	if end := t.runOver(now); end != nil {
		return cleanDetail("the run has ended (" + end.ofRun() + ")")
	}
	return ""
}

// Running reports whether the ticket is a run that was started and has not ended.
func (t Ticket) Running(now time.Time) bool { return t.started() && t.runOver(now) == nil }

// RunKey returns the key of a run that is started with a nonce. The same nonce gives the same key, so a client that
// missed the response can ask again although only the key's hash is stored.
func (t Ticket) RunKey(nonce string) string {
	return RunKeyPrefix + strings.TrimPrefix(t.ID, ticketPrefix) + "_" + t.Call.Key.Commit(commitRunKey, []byte(nonce))
}

// RunOfKey returns the id of the ticket that a run's key names, or "". See [Ticket.HasRunKey] for the check.
func RunOfKey(key string) string {
	rest, ok := strings.CutPrefix(key, RunKeyPrefix)
	id, secret, _ := strings.Cut(rest, "_")
	if !ok || len(secret) != 2*sha256.Size || !ValidTicketID(ticketPrefix+id) {
		return ""
	}
	return ticketPrefix + id
}

// HasRunKey reports whether the ticket is a run that was started with this key. The run may have ended.
func (t Ticket) HasRunKey(key string) bool {
	return t.started() && subtle.ConstantTimeCompare([]byte(hashRunKey(key)), []byte(t.Grant.Run.KeyHash)) == 1
}

func hashRunKey(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:])
}

// RunStart is a request to start an approved run.
type RunStart struct {
	// Nonce tells a repeat of this request from a second start.
	Nonce string
	// Command and Files must be the approved ones.
	Command []string
	Files   []RunFile
	// CallerKey is copied to [GrantRun].
	CallerKey string
	// Unproven means that the stored ticket does not match its signed events.
	Unproven bool
}

// StartRun uses up the approval of a run. It checks the approvals as [Ticket.Claim] does, records the intent, and creates
// the run's grant. Repeating it with the same nonce changes nothing.
//
// Errors: CodeConflict if the ticket is no approved run, was started by another request or has ended, or the command or a
// file differs; CodeDigestMismatch, CodeExpired and CodeStalePolicy as for [Ticket.BeginExecution].
func (t Ticket) StartRun(actor Actor, s RunStart, dir Directory, today Plan, now time.Time) (Transition, error) {
	key, scope := t.RunKey(s.Nonce), t.Plan.Run
	switch asked := t.RunRequest(); {
	case scope == nil:
		return Transition{}, refuse(CodeConflict, "this ticket is a call, not a run")
	case t.HasRunKey(key) && t.Running(now):
		return Transition{}, nil
	case t.HasRunKey(key):
		return Transition{}, refuse(CodeConflict, "%s", t.RunEnded(now))
	case !t.ExecutionStartedAt.IsZero():
		return t.refused(actor, "start", refuse(CodeConflict, "this run was already started, and one approval starts one command; ask for a new run"), now)
	case t.State != Approved:
		return Transition{}, refuse(CodeConflict, "this run cannot start, because its ticket is %s", t.State)
	case s.Unproven || !t.bound(t.Binding(t.Plan.UpstreamDigest).Digest()):
		return t.change(actor, now).failBinding(""), refuse(CodeDigestMismatch, "the stored ticket was changed outside Countersign")
	case len(s.Command) == 0 && len(asked.Command) > 0, len(s.Files) == 0 && len(asked.Files) > 0:
		return Transition{}, refuse(CodeConflict, "repeat the approved command and files in the body of the start")
	case !slices.Equal(s.Command, asked.Command):
		return t.refused(actor, "start", refuse(CodeConflict, "the command differs from the approved one; ask for a new run"), now)
	case !slices.Equal(s.Files, asked.Files):
		return t.refused(actor, "start", refuse(CodeConflict, "a file differs from the approved one; ask for a new run"), now)
	case today.Run != nil && today.Run.Digest != scope.Digest:
		const why = "the run's limits, rules or upstreams have changed since it was requested; ask for a new run"
		return t.failUnsent(actor, outcome.PolicyTightened, why, now), refuse(CodeStalePolicy, why)
	}
	dir = dir.At(now)
	c := t.change(actor, now)
	if tr, err := c.recheck(dir, today, now); err != nil {
		return tr, err
	}
	g := c.ticket.quorum(dir)
	if g == nil {
		return Transition{}, refuse(CodeConflict, "this run lacks its quorum")
	}
	g.Scope, g.Terms, g.ExpiresAt = scope.Digest, GrantTerms{Duration: scope.MaxDuration, Calls: scope.MaxCalls}, dbTime(now.Add(scope.MaxDuration))
	g.Run = &GrantRun{Name: scope.Name, KeyHash: hashRunKey(key), CallerKey: s.CallerKey}
	for _, cover := range scope.Covers {
		g.Run.Rules = append(g.Run.Rules, cover.Rule)
	}
	epoch, worker := t.Epoch+1, runWorker+t.ID
	c.record(EventClaimed, Approved, Data{Epoch: epoch, Worker: worker})
	c.record(EventExecuting, Executing, Data{Epoch: epoch, Worker: worker, Digest: t.Digest, Grant: g})
	c.updateCard()
	return c.done(), nil
}

// runDigest returns the digest of the run that a plan asks for or is part of, or "".
func (p Plan) runDigest() string {
	switch {
	case p.Run != nil:
		return p.Run.Digest
	case p.InRun != nil:
		return p.InRun.Digest
	}
	return ""
}

// UseRun counts a new call against the run t. The returned Accepted must be opened as for [Ticket.UseGrant]. It opens as
// approved if the run covers the call, and as denied if the run has ended. The first call beyond the limit ends the run.
//
// Any other call is returned unchanged, and asks its rule's approvers: one that is scheduled, replaces another, or is
// made on behalf of an approver of the run.
//
// free has the numbers of uses whose calls were withdrawn. At the limit, the call takes the first of them.
func (t Ticket) UseRun(a Accepted, now time.Time, free ...int) (Transition, Accepted) {
	s, plan := a.submission, a.plan
	if !t.started() || plan.InRun == nil || plan.InRun.ID != t.ID || s.Caller != t.Caller || plan.Action != ActionApprove {
		return Transition{}, a
	}
	c := t.change(Actor{Kind: ActorCaller, Name: t.Caller, Via: "api", Ref: s.Ref}, now)
	number := t.Grant.Used + 1
	switch g := t.Grant; {
	case !t.Running(now):
		return Transition{}, a.denied(t.RunEnded(now))
	case plan.InRun.Digest != g.Scope || !slices.Contains(g.Run.Rules, plan.Rule):
		return Transition{}, a.denied("the run's limits, rules or upstreams have changed since it was approved; ask for a new run")
	case !t.RunCovers(s, plan, a.dir.At(now)):
		return Transition{}, a
	case g.Used >= g.Terms.Calls && len(free) > 0:
		number = free[0]
	case g.Used >= g.Terms.Calls: // the calls within the limit are still sent
		c.record(EventGrantEnded, t.State, Data{GrantEnd: &GrantEnd{State: GrantExhausted}})
		c.updateCard()
		return c.done(), a.denied(fmt.Sprintf("the run has ended, because this call exceeds its limit of %d (max_calls)", g.Terms.Calls))
	}
	c.record(EventGrantUsed, t.State, Data{GrantUse: &GrantUse{TicketID: s.ID, Number: number}})
	c.updateCard()
	use := *c.ticket.Grant
	use.Used = number
	// A call that outlives its run fails. No command waits for it, so approvers are not asked.
	a.grant, a.firstStageShort, a.plan.OnStale = &use, false, StaleEnd
	return c.done(), a
}

// RunCovers reports whether the approvals of the run t stand for a new call, so that [Ticket.UseRun] counts it instead of
// asking approvers. It does not check whether the run has ended.
func (t Ticket) RunCovers(s Submission, plan Plan, dir Directory) bool {
	inRun := t.started() && plan.InRun != nil && plan.InRun.ID == t.ID
	if !inRun || s.Supersedes != "" || !s.NotBefore.IsZero() {
		return false
	}
	return t.Grant.fails(Ticket{Caller: s.Caller, OnBehalfOf: s.OnBehalfOf, Plan: plan}, dir, plan) == ""
}

func (a Accepted) denied(reason string) Accepted {
	a.plan.Action, a.plan.Reason, a.plan.Stages, a.plan.BreakGlass, a.plan.Preview = ActionDeny, reason, nil, nil, nil
	a.firstStageShort = false
	return a
}

// FinishRun records the exit status that the caller reports, and ends the run. The transaction must also apply
// [Ticket.EndGrant] to each unfinished use. unsent counts the calls that the run accepted and that will never be sent.
// The ticket succeeds if both numbers are 0 and the run had not ended before. A report after the run was lost resolves its
// outcome, and can be a success if the run covers no calls. A repeated report changes nothing.
//
// Errors: CodeInvalid for a status outside 0 to 255; CodeConflict if the run was not started; CodeAlreadyFinal.
func (t Ticket) FinishRun(actor Actor, status, unsent int, now time.Time) (Transition, error) {
	return t.FinishRunWith(actor, status, UnfinishedCalls{Unsent: unsent}, now)
}

// UnfinishedCalls counts the calls that a run accepted, and that its end stops.
type UnfinishedCalls struct {
	// Unsent calls had no attempt. The others were waiting for another. The attempts of Refused ones did nothing.
	Unsent, Attempted, Refused int
}

// problem says what became of the calls.
func (u UnfinishedCalls) problem(exit string) *Problem {
	var parts []string
	if u.Unsent > 0 {
		parts = append(parts, fmt.Sprintf("never sent %d of the calls that it had accepted", u.Unsent))
	}
	if u.Refused > 0 {
		parts = append(parts, fmt.Sprintf("stopped %d of its calls that the upstream had refused so far", u.Refused))
	}
	if u.Attempted > 0 {
		parts = append(parts, fmt.Sprintf("stopped %d of its calls after an attempt that may have taken effect; read their tickets before you run it again", u.Attempted))
	}
	return NewProblem(outcome.RunIncomplete, exit+", but the gate "+strings.Join(parts, ", and "))
}

// FinishRunWith is [Ticket.FinishRun] for a run whose calls may be between two attempts.
func (t Ticket) FinishRunWith(actor Actor, status int, left UnfinishedCalls, now time.Time) (Transition, error) {
	switch {
	case status < 0 || status > 255:
		return Transition{}, refuse(CodeInvalid, "an exit status is from 0 to 255")
	case !t.started():
		return Transition{}, refuse(CodeConflict, "this ticket is not a run that was started")
	case t.Grant.Run.ExitStatus != nil && *t.Grant.Run.ExitStatus == status:
		return Transition{}, nil
	case t.State != Executing && t.State != OutcomeUnknown:
		return Transition{}, refuse(CodeAlreadyFinal, "the run is already %s", t.State)
	}
	c, end := t.change(actor, now), t.runOver(now)
	typ, state, data := EventFailed, Failed, Data{Epoch: t.Epoch, ExitStatus: &status}
	switch exit := fmt.Sprintf("the command exited with status %d", status); {
	case end != nil && (status != 0 || len(t.Plan.Run.Covers) > 0 || end.runEnd() != RunLost):
		data.Problem = NewProblem(outcome.RunEnded, cleanDetail(exit+", after the run had ended ("+end.ofRun()+")"))
	case status != 0:
		data.Problem = NewProblem(outcome.RunFailed, exit)
	case left != UnfinishedCalls{}:
		data.Problem = left.problem(exit)
	default:
		typ, state = EventSucceeded, Succeeded
	}
	if t.State == OutcomeUnknown {
		typ, data.Reason = EventResolved, "the exit status arrived after the run was marked lost"
	}
	if end == nil {
		end = &GrantEnd{State: GrantExpired, Run: RunExited}
	}
	if t.Grant.Ended == nil {
		c.record(EventGrantEnded, t.State, Data{GrantEnd: end})
	}
	c.record(typ, state, data)
	c.notify()
	c.updateCard()
	return c.done(), nil
}

// loseRun ends a run whose heartbeats have stopped. [Ticket.GrantOver] then ends its grant.
func (c *change) loseRun() Transition {
	detail := "the process that started the run stopped sending heartbeats; the command's outcome is unknown"
	if c.ticket.Grant.Ended != nil {
		detail = cleanDetail(c.ticket.RunEnded(c.now) + ", and no exit status was reported; the command's outcome is unknown")
	}
	c.record(EventOutcomeUnknown, OutcomeUnknown, Data{Epoch: c.ticket.Epoch, Problem: NewProblem(outcome.RunLost, detail)})
	c.notify()
	c.updateCard()
	return c.done()
}

// applyRun folds the start or the exit status of a run into the ticket.
func (t Ticket) applyRun(e Event) Ticket {
	if e.Type == EventExecuting && e.Data.Grant != nil {
		t.Grant = e.Data.Grant
	}
	if e.Data.ExitStatus != nil {
		g, run := *t.Grant, *t.Grant.Run
		run.ExitStatus, g.Run = e.Data.ExitStatus, &run
		t.Grant = &g
	}
	return t
}
