package client

import (
	"cmp"
	"encoding/json"
	"time"
)

// State is a ticket's state. More states may be added, so use Ticket.Done to check whether a ticket has ended.
type State string

// The states of a ticket. The last six are final.
const (
	Pending        State = "pending"
	NeedsInfo      State = "needs_info"
	Approved       State = "approved"
	Executing      State = "executing"
	Succeeded      State = "succeeded"
	Failed         State = "failed"
	OutcomeUnknown State = "outcome_unknown"
	Denied         State = "denied"
	Expired        State = "expired"
	Cancelled      State = "cancelled"
)

// SendState says whether a call reached its upstream. For a run, it says whether the command was started.
type SendState string

// The send states. SendStateNotSent on a ticket that is done is a promise, so the call can be submitted again.
const (
	SendStateNotSent SendState = "not_sent"
	SendStateSent    SendState = "sent"
	SendStateUnknown SendState = "unknown"
)

// Effect says whether a call took effect. Submit a call again only after EffectNo.
type Effect string

// The effects. EffectYes includes a call that the upstream has accepted, but not completed. A [Finding] can change each
// of them later.
const (
	EffectYes     Effect = "yes"
	EffectNo      Effect = "no"
	EffectUnknown Effect = "unknown"
)

// Ticket is one privileged call and its state. A time is nil until its event happens.
type Ticket struct {
	ID    string `json:"id"`
	State State  `json:"state"`
	// Done says that the state is final.
	Done bool `json:"done"`
	// TookEffect is empty until the ticket is done. A server before 0.10.0 leaves it empty.
	TookEffect Effect `json:"took_effect,omitempty"`
	// SendState says whether the call reached the upstream. A server before 0.5.0 leaves it empty.
	SendState SendState `json:"send_state"`
	// MayHaveBeenMade is set if you must check the upstream before you submit the call again: its outcome is unknown, or
	// it has failed and may have taken effect.
	MayHaveBeenMade bool `json:"may_have_been_made"`
	// ResultTruncated is set if the call succeeded, but its stored response is incomplete. Reads is then set if the call
	// is known to change nothing. Lists omit Reads.
	ResultTruncated bool `json:"result_truncated,omitempty"`
	Reads           bool `json:"reads,omitempty"`
	// Finding is the newest of what operators found about the call, or a late response that contradicts them, or nil.
	Finding *Finding `json:"finding"`
	// Report has the values of the rule's report. Each is a string, a bool or nil; a number is a decimal string.
	Report map[string]any `json:"report,omitempty"`
	// Reason says why the ticket ended. Query is RawQuery without its hidden values. A server before 0.7.0 leaves them empty.
	Reason string `json:"reason"`
	Query  string `json:"query"`
	// Requesters counted as the requesters at the submit: the caller's owners, and OnBehalfOf. Approvers are the people
	// whose approval counts. See [Ticket.Name].
	Requesters []string `json:"requesters"`
	Approvers  []string `json:"approvers"`
	// Version grows with every event. Never compare it with the version of a callback, which is counted differently.
	Version       int64             `json:"version"`
	Caller        string            `json:"caller"`
	OnBehalfOf    string            `json:"on_behalf_of"`
	Upstream      string            `json:"upstream"`
	Method        string            `json:"method"`
	Path          string            `json:"path"`
	RawQuery      string            `json:"raw_query"`
	Justification string            `json:"justification"`
	Metadata      map[string]string `json:"metadata"`
	Callback      Callback          `json:"callback"`
	// RequesterProved is set if a token, a form or the person's own key proves OnBehalfOf.
	RequesterProved bool `json:"requester_proved,omitempty"`
	// Names has the names to show for people who are stored under a Slack account; see [Ticket.Name].
	Names map[string]string `json:"names,omitempty"`
	// Rule is the one that decided what is needed; empty when none matched.
	Rule string `json:"rule"`
	// Summary says what the call does. It is nil if the rule has no summary.
	Summary *Summary `json:"summary,omitempty"`
	// Digest is SHA-256 in hex over everything an approval is bound to; Fingerprint is its short form.
	Digest      string `json:"digest"`
	Fingerprint string `json:"fingerprint"`
	// Error says why the ticket ended without success.
	Error      *TicketProblem `json:"error"`
	CreatedAt  time.Time      `json:"created_at"`
	UpdatedAt  time.Time      `json:"updated_at"`
	ExpiresAt  time.Time      `json:"expires_at"`
	ApprovedAt *time.Time     `json:"approved_at"`
	ExecuteBy  *time.Time     `json:"execute_by"`
	// ExecutionStartedAt is when the last attempt to send the call began. SendState says whether it was sent.
	ExecutionStartedAt *time.Time `json:"execution_started_at"`
	FinishedAt         *time.Time `json:"finished_at"`
	CancelRequestedAt  *time.Time `json:"cancel_requested_at"`
	NotBefore          *time.Time `json:"not_before"`
	Supersedes         string     `json:"supersedes"`
	SupersededBy       string     `json:"superseded_by"`
	// Stalled is set while too few approvers remain, or the ticket's caller or requester is missing from the configuration.
	Stalled *Stall            `json:"stalled"`
	Links   map[string]string `json:"links"`

	// Lists omit these fields: the approval progress, who can decide now, and the latest question.
	Stage        *Stage        `json:"stage"`
	WaitingFor   []string      `json:"waiting_for"`
	Question     *Question     `json:"question"`
	Decisions    []Decision    `json:"decisions"`
	BreakGlass   *GlassBroken  `json:"break_glass"`
	Notification *Notification `json:"notification"`
	// Evidence can be kept to detect later changes to the audit log.
	Evidence *Evidence `json:"evidence"`
	// Call is the rest of the call, as approvers see it.
	Call *ShownCall `json:"call"`
	// UpstreamKey is the idempotency key that the upstream gets instead of the ticket's ID, under a rule with unique. An
	// operator also gets the key of a finished call that has its own.
	UpstreamKey string `json:"upstream_key,omitempty"`
	// Duplicate is set if a correction or a late response has made this ticket collide with another.
	Duplicate *Duplicate `json:"duplicate,omitempty"`
	// Warnings are those of an open ticket's card. Only a person gets them, from [Client.Ticket]. They are not escaped.
	Warnings []string `json:"warnings,omitempty"`
	// MinorWarnings are those of Warnings that are not grave.
	MinorWarnings []string `json:"minor_warnings,omitempty"`
	// Remarks are the decisions, questions and answers on an open ticket, as sentences. They come with Warnings.
	Remarks []string `json:"remarks,omitempty"`
	// OnHold says why an approved call is waiting while all upstream calls are paused: "halted" by an operator,
	// "log_held" or "log_unseen". Otherwise it is "".
	OnHold string `json:"on_hold"`
	// Waiting is set while an approved call waits for its first or its next attempt.
	Waiting *Waiting `json:"waiting"`

	// Grant is the standing approval that was approved on this ticket or that covers it. GrantOffer is set for people
	// if an approval may cover similar calls.
	Grant      *Grant      `json:"grant"`
	GrantOffer *GrantOffer `json:"grant_offer"`
	// Run is set if the ticket approves a whole command, and InRun if such a run covers this call.
	Run   *Run   `json:"run"`
	InRun *InRun `json:"in_run"`

	// Earlier is set by [Client.Submit] if an earlier submit had the same IdempotencyKey. This one then made no new call.
	Earlier bool `json:"-"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// Finding is what an operator found at the upstream. Outcome is Succeeded if the call took effect, and Failed if it did not.
type Finding struct {
	Outcome State     `json:"outcome"`
	Reason  string    `json:"reason"`
	Person  string    `json:"person"`
	At      time.Time `json:"at"`
}

// Summary is a rule's description of a call. Its texts quote the call and are not escaped.
type Summary struct {
	// Title is empty if Error is set.
	Title  string         `json:"title"`
	Fields []SummaryField `json:"fields"`
	// Error says why the summary could not be evaluated.
	Error string `json:"error"`
}

// SummaryField is a labelled value of a [Summary].
type SummaryField struct {
	Label string `json:"label"`
	Value string `json:"value"`
}

// Evidence is a ticket's latest event in the audit log, and the log's latest checkpoint.
type Evidence struct {
	Sequence int64 `json:"sequence"`
	// Leaf is the hash of the event, in hex.
	Leaf string `json:"leaf"`
	// Checkpoint is a signed note; empty before the first.
	Checkpoint string `json:"checkpoint"`
	// Receipt comes with callbacks about a call that was made: audit.VerifyReceipt reads it.
	Receipt string `json:"receipt"`
}

// TicketProblem is why a ticket ended without success.
type TicketProblem struct {
	Code   string `json:"code"`
	Title  string `json:"title"`
	Detail string `json:"detail"`
}

// Callback is the callback URL and its delivery state. URL is empty if no callback was requested.
type Callback struct {
	URL    string   `json:"url"`
	Events []string `json:"events"`
	State  string   `json:"state"`
}

// Stall says why the available approvers cannot complete a ticket.
type Stall struct {
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
}

// Stage is the current stage, counted from 1, and its approvals.
type Stage struct {
	Name   string `json:"name"`
	Index  int    `json:"index"`
	Of     int    `json:"of"`
	Needed int    `json:"needed"`
	Have   int    `json:"have"`
	Round  int    `json:"round"`
}

// Question is what an approver wants to know. Answer is empty while the question is open.
type Question struct {
	// Number counts the ticket's questions from 1; see [Client.AnswerQuestion]. It is 0 in an [Event].
	Number  int       `json:"number"`
	Person  string    `json:"person"`
	Text    string    `json:"text"`
	AskedAt time.Time `json:"asked_at"`
	Answer  string    `json:"answer"`
}

// Decision is one verdict of one person on one stage, counted from 1.
type Decision struct {
	// Counts says whether the decision counts. It is nil in an [Event], and from a server before 0.5.0.
	Counts  *bool     `json:"counts,omitempty"`
	Person  string    `json:"person"`
	For     string    `json:"for"`
	Verdict string    `json:"verdict"`
	Stage   int       `json:"stage"`
	Groups  []string  `json:"groups"`
	Comment string    `json:"comment"`
	Via     string    `json:"via"`
	At      time.Time `json:"at"`
	// LapsedAt is when this approval stopped counting, or zero.
	LapsedAt time.Time `json:"lapsed_at,omitzero"`
}

// GlassBroken says who bypassed the stages.
type GlassBroken struct {
	Person  string    `json:"person"`
	Comment string    `json:"comment"`
	At      time.Time `json:"at"`
	// OwnCall is true if the person is a requester of the call.
	OwnCall bool `json:"own_call,omitempty"`
}

// Notification is the status of notifying the approvers.
type Notification struct {
	Status string `json:"status"`
	Detail string `json:"detail"`
}

// ShownCall is the call as approvers see it. Complete is false if part of it cannot be shown.
type ShownCall struct {
	Query      string   `json:"query"`
	Headers    []Header `json:"headers"`
	Body       string   `json:"body"`
	BodyBase64 string   `json:"body_base64"`
	BodyBytes  int      `json:"body_bytes"`
	Complete   bool     `json:"complete"`
}

// Header is one HTTP header.
type Header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Target is the call in one line: method, upstream, path and query.
func (t Ticket) Target() string {
	if t.Run != nil {
		return "run " + t.Run.Name
	}
	out := t.Method + " " + t.Upstream + " " + t.Path
	if query := cmp.Or(t.Query, t.RawQuery); query != "" {
		out += "?" + query
	}
	return out
}

func parseTicket(raw []byte) (Ticket, error) {
	var t Ticket
	err := json.Unmarshal(raw, &t)
	t.Raw = json.RawMessage(raw)
	return t, err
}

// Waiting says why an approved call waits.
type Waiting struct {
	// Reason is a code, such as "retry" or "upstream_unreachable". Detail has it in words.
	Reason string `json:"reason"`
	Detail string `json:"detail"`
	// NextAttemptAt is nil unless it is known. The ticket ends at Until if its call is still waiting.
	NextAttemptAt *time.Time `json:"next_attempt_at"`
	Until         time.Time  `json:"until"`
}

// Name returns the name to show for a person on the ticket.
func (t Ticket) Name(person string) string {
	if name := t.Names[person]; name != "" {
		return name
	}
	return person
}
