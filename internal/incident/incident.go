// Package incident names the faults that need an operator, and puts them into words. Doctor, the console, the metrics, the
// log and Slack all use it. The words name an upstream or an endpoint, and hold nothing else of the configuration or of a call.
package incident

import (
	"fmt"
	"time"

	"countersign/internal/text/plural"
)

// Kind is the label of the gauge countersign_incidents.
type Kind string

// The kinds of incident.
const (
	ConfigRejected     Kind = "config_rejected"
	SlackToken         Kind = "slack_token"
	CredentialRejected Kind = "credential_rejected" //nolint:gosec // no secret
	UpstreamFailing    Kind = "upstream_failing"
	ReceiverFailing    Kind = "receiver_failing"
	CallbacksGivenUp   Kind = "callbacks_given_up"
	CallsInDoubt       Kind = "calls_in_doubt"
)

// Kinds lists every kind.
func Kinds() []Kind {
	return []Kind{ConfigRejected, SlackToken, CredentialRejected, UpstreamFailing, ReceiverFailing, CallbacksGivenUp, CallsInDoubt}
}

// The subjects of [SlackToken].
const (
	BotToken = "bot_token"
	AppToken = "app_token"
)

// Incident is a fault that needs an operator now.
type Incident struct {
	Kind Kind `json:"kind"`
	// Subject tells the incidents of one kind apart. It is an upstream, an endpoint's id, a token, or "".
	Subject string    `json:"subject"`
	Since   time.Time `json:"since"`
	// Count is how many calls, callbacks or processes it affects.
	Count int `json:"-"`
	// Detail is the host of a process, the caller of an endpoint, or the oldest ticket.
	Detail string `json:"-"`
}

// Ongoing reports whether something still fails. Otherwise the incident is what a fault has left behind.
func (i Incident) Ongoing() bool { return i.Kind != CallbacksGivenUp && i.Kind != CallsInDoubt }

// SilencesSlack reports whether no message can be posted while the incident lasts.
func (i Incident) SilencesSlack() bool { return i.Kind == SlackToken && i.Subject == BotToken }

// Ticket returns the oldest ticket that the incident affects, or "".
func (i Incident) Ticket() string {
	if i.Kind == UpstreamFailing || i.Kind == CallsInDoubt {
		return i.Detail
	}
	return ""
}

// Words describe an incident in plain text, without final periods.
type Words struct {
	// What is wrong, and Do is the remedy. Ended says what is true afterwards.
	What, Do, Ended string
	// Runbook is the section of the manual.
	Runbook string
}

// Words describes the incident.
func (i Incident) Words() Words {
	words := func(section, what, do, ended string) Words {
		return Words{What: what, Do: do, Ended: ended, Runbook: "docs/runbook.md#" + section}
	}
	receiver := fmt.Sprintf("receiver %s of caller %s", i.Subject, i.Detail)
	switch i.Kind {
	case ConfigRejected:
		return words("configuration-rejected",
			fmt.Sprintf("%s, the first on %s, rejected a new configuration, so the old rules still apply", plural.Count(i.Count, "process", "processes"), i.Detail),
			"run countersign serve --check there, and correct the file; until then, a restart fails",
			"no running process rejects its configuration")
	case SlackToken:
		do := "install the app again with all its scopes, and set the new token; until then, decide in the console or from a shell"
		if i.Subject == AppToken {
			do = "generate an app-level token with connections:write, set it and restart; until then, no click arrives"
		}
		return words("slack-refuses-the-token", "Slack refuses slack."+i.Subject, do, "Slack no longer refuses slack."+i.Subject)
	case CredentialRejected:
		return words("the-api-responds-with-401", "upstream "+i.Subject+" rejects its credential",
			"replace the credential; the upstream's next other response ends the incident",
			"upstream "+i.Subject+" no longer rejects its credential")
	case UpstreamFailing:
		return words("an-upstream-fails",
			fmt.Sprintf("upstream %s fails, and keeps %s waiting", i.Subject, plural.Count(i.Count, "approved call", "approved calls")),
			"run countersign tickets "+i.Detail+" for the reason, and repair it before the approvals expire",
			"no approved call waits for upstream "+i.Subject+" any longer; each was sent, or has ended without success")
	case ReceiverFailing:
		return words("callbacks", fmt.Sprintf("%s fails, and has %s", receiver, plural.Count(i.Count, "pending callback", "pending callbacks")),
			"repair the receiver, then run countersign callbacks enable "+i.Subject,
			receiver+" works again, was disabled, or has no pending callback left")
	case CallbacksGivenUp:
		return words("callbacks-given-up", fmt.Sprintf("Countersign gave up %s to %s", plural.Count(i.Count, "callback", "callbacks"), receiver),
			"repair the receiver, or list its origin again; then run countersign redeliver --endpoint "+i.Subject+" --since 7d; otherwise the incident ends after a day",
			"the callbacks to "+receiver+" that were given up are queued again, or more than a day old")
	case CallsInDoubt:
		what, all := plural.Count(i.Count, "call", "calls")+" to upstream "+i.Subject, "the calls to upstream "+i.Subject
		if i.Subject == "" {
			what, all = plural.Count(i.Count, "run", "runs"), "the runs"
		}
		return words("outcome-unknown", what+" may or may not have taken effect",
			"find out what happened, and record it with countersign resolve, starting with "+i.Detail,
			all+" that were in doubt are resolved, or failed more than a week ago")
	}
	other := "incident of kind " + string(i.Kind)
	return Words{What: "there is an " + other, Do: "run countersign doctor of the newest release", Ended: "the " + other + " has ended", Runbook: "docs/runbook.md"}
}
