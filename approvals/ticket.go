package approvals

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Ticket is one privileged call and its state. A zero time means "not yet". Tickets are values: verbs return a
// [Transition] and do not modify their receiver.
//
// doctor --deep compares a stored ticket with the replay of its events. So an event must set each field, or
// [Ticket.Folded] must clear it.
type Ticket struct {
	ID            string
	Caller        string
	OnBehalfOf    string
	Call          Call
	Digest        string
	Justification string
	Metadata      map[string]string
	Callback      *Callback
	// Summary is what the call does, in its rule's words. Read it with [Ticket.ShownSummary]. SummaryDigest is its
	// [Summary.Digest], which outlives shredding. Both are zero if the rule has no summary.
	Summary       *Summary
	SummaryDigest string
	// Preview is the object of the call before the change. Read it with [Ticket.ShownPreview]. PreviewDigest is its
	// [Preview.Digest], which outlives shredding. Both are zero until the preview has been read or has failed.
	Preview       *Preview
	PreviewDigest string
	// Plan is the plan frozen at submit, plus what escalation tiers, absences and stricter policies have added since.
	Plan Plan
	// ExcludedLater are those of Plan.Excluded whom a stricter policy added after the submit.
	ExcludedLater []string
	CreatedAt     time.Time
	ExpiresAt     time.Time
	// NotBefore is the earliest time to send the call. Zero means at once.
	NotBefore time.Time
	// Supersedes is the ticket that this one replaced. SupersededBy is the ticket that replaced this one.
	Supersedes   string
	SupersededBy string

	// Version counts the events; it is the Seq of the latest.
	Version int64
	State   State
	// Head is the audit log's hash of the latest event. It is zero unless the ticket was read from the store.
	Head      [32]byte
	UpdatedAt time.Time
	// Stage is the index of the current stage. Tiers counts the escalation tiers fired per stage. Reminders is the
	// number of the current stage's latest reminder.
	Stage      int
	StageSince time.Time
	// Paused is how long questions have paused the current stage's timers. PausedHours is the part of it within the
	// stage's working hours.
	Paused      time.Duration
	PausedHours time.Duration
	Tiers       []int
	Reminders   int
	// WakeAt is when the next timer is due, zero when none is.
	WakeAt    time.Time
	Decisions []Decision
	Question  *Question
	// Questions counts the questions asked so far.
	Questions int
	// Stalled says why no one can complete the ticket now, or is nil. Too few approvers remain, or its caller or requester
	// is missing from the configuration.
	Stalled *Stall

	ApprovedAt time.Time
	ExecuteBy  time.Time
	// ReleasedAt is when the ticket was released after NotBefore.
	ReleasedAt time.Time
	// Epoch counts claims. Worker holds the current one, "" when unclaimed.
	Epoch              int64
	Worker             string
	ExecutionStartedAt time.Time
	FinishedAt         time.Time
	CancelRequestedAt  time.Time
	// Attempts are the call's attempts while the ticket is executing or outcome_unknown. Otherwise only its events have them.
	Attempts Attempts
	// ShreddedAt is when the data of the ticket was destroyed.
	ShreddedAt time.Time
	Result     *ResultSummary
	// Reported has the values for [Plan.ResponseReport] that the last response and findings have given. It has no nulls.
	Reported map[string]any
	// Problem says why the ticket ended without success. Show it with [Ticket.ShownProblem].
	Problem *Problem
	// Ending is set if the ticket was cancelled, also too late, or resolved by an operator.
	Ending *Ending
	// Finding is what was found out about the call after the ticket had ended. The store sets it from the newest
	// such service event.
	Finding *Finding
	// Uncounted holds the positions in Decisions, from 1, of approvals that stopped counting without a recorded lapse.
	// The store sets it for final tickets of releases before 0.4.0, from the tallies in their events.
	Uncounted []int

	CallbackState CallbackState
	// CallbackSeq is the event that CallbackState refers to.
	CallbackSeq int64
	// CallbackRepeated means that this event was delivered, and that a repeat of it has not succeeded.
	CallbackRepeated bool
	Refusals         int
	// Viewers are the people who were shown the whole call, in order, up to [MaxViewers].
	Viewers []string
	// Grant is the standing approval that was approved on this ticket or that it used, or nil.
	Grant *Grant
}

// Transition is the result of a verb: the events, the ticket after them, and the work to enqueue. The zero Transition
// changes nothing and is not committed.
type Transition struct {
	Ticket  Ticket
	Events  []Event
	Effects []Effect
	// Result is the upstream's response, to store with the ticket. It is nil if the ticket ends with the stored response of
	// an earlier attempt.
	Result *Result
	// Finding is the result of [Ticket.RecordFinding] or [Ticket.Correct], to store as a service event. Such a transition
	// has no events, except those of [Transition.WithReport] and [Transition.WithFindingCallback].
	Finding *Finding
}

// Empty reports whether the transition has no events, and so leaves the ticket as it is.
func (tr Transition) Empty() bool { return len(tr.Events) == 0 }

// Then combines two transitions. next must start from the ticket that this transition produces.
func (tr Transition) Then(next Transition) Transition {
	next.Events = slices.Concat(tr.Events, next.Events)
	next.Effects = slices.Concat(tr.Effects, next.Effects)
	if next.Result == nil {
		next.Result = tr.Result
	}
	return next
}

// change collects the events of a verb. It applies each at once, so later steps see its consequences.
type change struct {
	ticket  Ticket
	actor   Actor
	now     time.Time
	events  []Event
	effects []Effect
	// timerChanged means that done must schedule the ticket's next timer.
	timerChanged bool
	// lateReturn means that an approval counts again after more than lapseGrace.
	lateReturn bool
}

func (t Ticket) change(actor Actor, now time.Time) *change {
	return &change{ticket: t, actor: actor, now: dbTime(now)}
}

// dbTime rounds a time down to the database's precision. A finer time would be read back changed, which would change
// the digest.
func dbTime(t time.Time) time.Time { return t.UTC().Truncate(time.Microsecond) }

// record appends an event and applies it to the ticket. It enqueues a callback if the caller subscribed to the event.
func (c *change) record(typ EventType, state State, data Data) {
	e := Event{
		TicketID: c.ticket.ID, Seq: c.ticket.Version + 1, Type: typ,
		At: c.now, Actor: c.actor, State: state, Data: data,
	}
	c.ticket = c.ticket.apply(e)
	c.events = append(c.events, e)
	if c.ticket.Callback.wants(typ) {
		c.enqueue(Deliver{TicketID: c.ticket.ID, Seq: e.Seq})
	}
}

func (c *change) enqueue(effects ...Effect) { c.effects = append(c.effects, effects...) }

// notify announces the latest event to approvers.
func (c *change) notify() { c.enqueue(Notify{TicketID: c.ticket.ID, Seq: c.ticket.Version}) }

// updateCard enqueues one update of the ticket's cards, however often it is called.
func (c *change) updateCard() {
	if e := (UpdateCard{TicketID: c.ticket.ID}); !slices.Contains(c.effects, Effect(e)) {
		c.enqueue(e)
	}
}

func (c *change) done() Transition {
	c.requestPreview()
	if c.ticket.Plan.Announce != "" && slices.ContainsFunc(c.events, func(e Event) bool { return e.Type == EventCreated || e.Type.final() }) {
		c.updateCard()
	}
	if e := c.ticket.nextTimer(); c.timerChanged && e != nil {
		c.enqueue(e)
	}
	return Transition{Ticket: c.ticket, Events: c.events, Effects: c.effects}
}

// apply returns the ticket after one event. It is the only code that changes what [Ticket.Folded] keeps, and must
// depend only on its arguments.
func (t Ticket) apply(e Event) Ticket {
	t.Version, t.State, t.UpdatedAt = e.Seq, e.State, e.At
	if e.Type.final() && t.Callback != nil {
		t.CallbackState, t.CallbackSeq = CallbackPending, e.Seq
		t.CallbackRepeated = false
	}
	if e.State.Final() && t.FinishedAt.IsZero() {
		t.FinishedAt = e.At
	}
	switch e.Type {
	case EventCreated:
		t = t.applyCreated(e)
	case EventPreviewed:
		t.PreviewDigest = e.Data.PreviewDigest
	case EventDecided:
		t.Decisions = append(slices.Clone(t.Decisions), *e.Data.Decision)
	case EventGlassBroken:
		t.Decisions = append(slices.Clone(t.Decisions), *e.Data.Decision)
	case EventApprovalLapsed, EventApprovalRestored:
		t = t.applyLapse(e)
	case EventDelegated:
		t = t.applyDelegated(e)
	case EventReassigned:
		t = t.joinedBy(e.Data.Roster, e.At)
	case EventStageCompleted:
		t = t.enterStage(*e.Data.Stage+1, e.At)
	case EventApproved:
		t.ApprovedAt, t.ExecuteBy, t.Question, t.Stalled = e.At, *e.Data.ExecuteBy, nil, nil
		t = t.applyGrant(e)
	case EventGrantUsed, EventGrantEnded:
		t = t.applyGrant(e)
	case EventReopened:
		t = t.enterStage(*e.Data.Stage, e.At)
		t.ApprovedAt, t.ExecuteBy, t.Worker = time.Time{}, time.Time{}, ""
		t.Plan.Reopened++
	case EventTightened:
		t = t.applyTightened(e)
	case EventReleased:
		t.ReleasedAt = e.At
	case EventQuestionAsked:
		t.Question = e.Data.Question
		t.Questions++
	case EventAnswered:
		t = t.applyAnswered(e)
	case EventReminded:
		t.Reminders = e.Data.Number
	case EventEscalated:
		t = t.applyEscalated(e)
	case EventStalled:
		t.Stalled = &Stall{Reason: e.Data.Reason, Since: e.At, Cause: e.Data.Cause}
	case EventUnstalled:
		t.Stalled = nil
	case EventClaimed:
		t.Epoch, t.Worker = e.Data.Epoch, e.Data.Worker
	case EventClaimReleased:
		t.Worker = ""
		if e.Data.Result != nil {
			t.Reported = e.Data.Report
		}
	case EventExecuting:
		t.Epoch, t.Worker = e.Data.Epoch, e.Data.Worker // see [Transition.ThenSend]
		t.ExecutionStartedAt = e.At
		t = t.applyRun(e)
	case EventSucceeded, EventFailed, EventOutcomeUnknown, EventResolved:
		t.Worker, t.Result, t.Problem = "", e.Data.Result, e.Data.Problem
		t.Reported = e.Data.Report
		t = t.applyRun(e).applyEnding(e)
	case EventReported:
		t.Reported = merged(t.Reported, e.Data.Report)
	case EventDenied, EventExpired, EventCancelled:
		t.Worker, t.Problem, t.Question, t.Stalled = "", e.Data.Problem, nil, nil
		t.SupersededBy = e.Data.SupersededBy
		t = t.applyEnding(e)
	case EventCancelRequested:
		t.CancelRequestedAt = e.At
		t = t.applyEnding(e)
	case EventRefused:
		t.Refusals++
	case EventCallbackDelivered, EventCallbackFailed, EventCallbackExhausted:
		t = t.applyDelivery(e)
	case EventRedeliveryRequested:
		if e.Data.Delivery.Seq == t.CallbackSeq {
			t.CallbackRepeated = t.CallbackRepeated || t.CallbackState == CallbackDelivered
			t.CallbackState = CallbackPending
		}
	case EventViewed:
		t.Viewers = append(slices.Clone(t.Viewers), e.Data.Viewing.Person)
	case EventShredded:
		t = t.applyShredded(e)
	case EventNotified, EventChecked:
	}
	t.WakeAt = t.wakeAt()
	return t.applyAttempt(e)
}

func (t Ticket) applyCreated(e Event) Ticket {
	c := e.Data.Created
	t.ID, t.CreatedAt = e.TicketID, e.At
	t.Caller, t.OnBehalfOf, t.Digest = c.Caller, c.OnBehalfOf, c.Digest
	t.Justification, t.Metadata, t.Callback = c.Justification, maps.Clone(c.Metadata), cmp.Or(t.Callback, c.Callback.Recorded())
	t.Call.Upstream, t.Call.Method, t.Call.Path = c.Upstream, c.Method, c.Path
	if t.Call.RecordedQuery == "" { // otherwise the event lacks a part of the query
		t.Call.Query = c.Query
	}
	t.Plan, t.ExpiresAt, t.NotBefore, t.Supersedes = c.Plan, c.ExpiresAt, c.NotBefore, c.Supersedes
	t.SummaryDigest = c.SummaryDigest
	t.Tiers = make([]int, len(c.Plan.Stages))
	t.CallbackState = CallbackNone
	if c.Callback != nil {
		t.CallbackState = CallbackPending
	}
	return t.enterStage(0, e.At)
}

// applyEscalated counts the tier, and adds those it asks to the roster.
func (t Ticket) applyEscalated(e Event) Ticket {
	t.Tiers = slices.Clone(t.Tiers)
	t.Tiers[*e.Data.Stage] = e.Data.Number
	if e.Data.Roster != nil || e.Data.Delegates != nil {
		t.Plan.Roster, t.Plan.Delegates = e.Data.Roster, e.Data.Delegates
	}
	return t
}

// applyTightened appends the stages that a stricter policy requires.
func (t Ticket) applyTightened(e Event) Ticket {
	t = t.amended(*e.Data.Amendment)
	t.ApprovedAt, t.ExecuteBy, t.Worker = time.Time{}, time.Time{}, ""
	return t.enterStage(*e.Data.Stage, e.At)
}

func (t Ticket) amended(a Amendment) Ticket {
	t.Plan.Stages = append(slices.Clone(t.Plan.Stages), a.Stages...)
	t.Plan.Round, t.Plan.Roster, t.Plan.Delegates = a.Round, a.Roster, a.Delegates
	if later := without(a.Excluded, t.Requesters()); len(later) > 0 {
		t.ExcludedLater = later
	}
	t.Plan.Excluded, t.Plan.Redact = a.Excluded, a.Redact
	t.Plan.Distinct, t.Plan.BreakGlass = a.Distinct, a.BreakGlass
	t.Plan.Live, t.Plan.Confirm = a.Live, a.Confirm
	t.Plan.PolicyDigest, t.Plan.Reason = a.PolicyDigest, cmp.Or(a.Reason, t.Plan.Reason)
	t.Plan.Added = slices.Concat(t.Plan.Added, without(a.Added, t.Plan.Added))
	t.Tiers = append(slices.Clone(t.Tiers), make([]int, len(a.Stages))...)
	return t
}

func (t Ticket) enterStage(n int, at time.Time) Ticket {
	t.Stage, t.StageSince, t.Paused, t.PausedHours, t.Reminders, t.Question = n, at, 0, 0, 0, nil
	return t
}

func (t Ticket) tiersOf(stage int) int {
	if stage >= len(t.Tiers) {
		return 0
	}
	return t.Tiers[stage]
}

// Done reports whether the ticket is final.
func (t Ticket) Done() bool { return t.State.Final() }

// refused records a refusal and returns it as the error. It records at most MaxRefusals, so that repeated attempts
// cannot grow a ticket without limit.
func (t Ticket) refused(actor Actor, tried string, why *Error, now time.Time) (Transition, error) {
	if t.Refusals >= MaxRefusals {
		return Transition{}, why
	}
	c := t.change(actor, now)
	c.record(EventRefused, t.State, Data{Refusal: &Refusal{
		Tried: tried, Code: why.Code, Message: why.Message, Last: t.Refusals == MaxRefusals-1,
	}})
	return c.done(), why
}

// Folded returns the ticket without the fields that its events do not contain: header and body bytes, the summary, the
// preview, the key, the head hash, the callback's query, Uncounted and Finding. The result equals the [Replay] of its events.
func (t Ticket) Folded() Ticket {
	t.Call.Headers, t.Call.Body, t.Call.FormValues, t.Call.Key, t.Head = nil, nil, nil, Key{}, [32]byte{}
	t.Summary, t.Preview, t.Uncounted, t.Finding = nil, nil, nil, nil
	t.Callback = t.Callback.Recorded()
	if t.Call.RecordedQuery != "" {
		t.Call.Query, t.Call.RecordedQuery = t.Call.RecordedQuery, ""
	}
	return t
}

// MaxRefusals is how many refusals a ticket records.
const MaxRefusals = 100

// After returns the ticket with one more event applied, for replaying a trail step by step. It may panic on an event
// that no verb produced.
func (t Ticket) After(e Event) Ticket { return t.apply(e) }

// Replay folds events, in order, into a ticket. Header and body bytes are not in the events and stay empty.
func Replay(events []Event) Ticket {
	var t Ticket
	for _, e := range events {
		t = t.apply(e)
	}
	return t
}
