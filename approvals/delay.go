package approvals

// Delay is the reason why an approved call waits. The values of [Hold] are delays too.
type Delay string

// The delays that a ticket shows by itself.
const (
	DelayQueued    Delay = "queued"
	DelayScheduled Delay = "scheduled"
	DelayRequest   Delay = "on_repeat"
	DelayRetry     Delay = "retry"
)

// The delays that a worker finds.
const (
	DelayUnreachable Delay = "upstream_unreachable"
	DelayCredential  Delay = "credential_unavailable" //nolint:gosec // no secret
	DelayTools       Delay = "tools_unlisted"
	DelayApprovers   Delay = "approvers_unconfirmed"
	DelayConfig      Delay = "configuration"
	DelayOrder       Delay = "order"
	DelayMemory      Delay = "memory"
	DelayConcurrency Delay = "concurrency"
	DelayCaller      Delay = "caller_limit"
	DelayRate        Delay = "rate"
	DelayBreaker     Delay = "breaker"
	DelayPaused      Delay = "rate_limited"
	DelayRejected    Delay = "credential_rejected"
)

var delayTexts = map[Delay]string{ //nolint:gosec // no secret
	DelayQueued:      "no worker has started it yet",
	DelayScheduled:   "it is scheduled for later",
	DelayRequest:     "it is sent only while an identical request waits for it",
	DelayRetry:       "its next attempt is not due",
	DelayUnreachable: "its upstream cannot be reached",
	DelayCredential:  "its credential cannot be read",
	DelayTools:       "its MCP server does not list its tools",
	DelayApprovers:   "its approvers cannot be confirmed, as during an outage of Slack or PagerDuty",
	DelayConfig:      "the worker's configuration lacks its caller or requester, or is outdated",
	DelayMemory:      "other large responses take the worker's memory",
	DelayOrder:       "an earlier call to the same path has not ended",
	DelayConcurrency: "its upstream is at its concurrency limit",
	DelayCaller:      "its caller is at its limit of concurrent calls",
	DelayRate:        "its upstream is at its configured rate limit",
	DelayBreaker:     "its upstream's circuit breaker is open",
	DelayPaused:      "its upstream is paused after a rate limit",
	DelayRejected:    "its upstream is paused after a 401",
}

// Why completes "the call waits because", without a final period.
func (d Delay) Why() string {
	if text, known := delayTexts[d]; known {
		return text
	}
	return Hold(d).Why()
}
