package policy

import (
	"net/url"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/policy/cel"
)

// Config is a complete, validated configuration. It is safe for concurrent use. Callers must not modify it or anything
// reachable from it.
type Config struct {
	// Digest is the hex SHA-256 of a canonical form of everything that affects decisions: people, groups, logins,
	// operators, callers, upstreams, rules, Slack and egress. It covers references to secrets. It does not cover their
	// values, API keys, layout or comments.
	Digest   string
	Server   Server
	Database Database
	// Slack is zero when the file has no such section.
	Slack     Slack
	Callers   []Caller
	People    []approvals.Person
	Groups    []Group
	Upstreams []Upstream
	Rules     []Rule
	Egress    Egress
	// Operators are the people and groups who may operate the service, for example resolve an unknown outcome.
	Operators []string
	// Auditors are the people and groups who may read everything but change nothing.
	Auditors   []string
	Encryption Encryption
	Audit      Audit
	Signing    Signing
	Operations Operations
	// SMTP is zero when the file has no such section.
	SMTP      SMTP `json:",omitzero"`
	PagerDuty PagerDuty
	// Runs are the commands that callers can have approved as a whole.
	Runs []Run `json:",omitempty"`
	// Forms let people ask for calls.
	Forms []Form `json:",omitempty"`
	// Delegates maps a name or a Slack member ID to the person who stands in during an absence that they enter themselves.
	Delegates map[string]string `json:",omitempty"`
	// Revision says where the configuration came from, such as a commit, or is "". It is not part of the digest.
	Revision string `json:",omitempty"`

	warnings    Problems
	advice      Problems
	base        *Config         // the configuration before With; nil if this is it
	knownGroups map[string]bool // IDs of the Slack user groups whose members are known
	facts       Facts           // the facts given to With
	directory   approvals.Directory
	logins      []Login
	hours       map[string]*Hours // by group
	byKey       keyIndex
	byPersonKey keyIndex
	byAccount   map[account]int
	byEmail     map[string]int             // by approvals.Address
	pinned      map[string]map[string]bool // per person: issuers where their subject is known
	callers     map[string]int
	upstreams   map[string]int
	rules       ruleIndex
	budgetsUsed map[string]string // by rule; what explanations assume
	notEnrolled map[string]string // by Slack ID; see EnrollRefusal
	holders     map[string]int    // by mailbox: the index of its person; nil without HasUnlistedPeople

	listed    register.Config // the accounts in the file
	registers *register.Cache // nil outside the service

	oldPolicyDigest string      // see oldDigest
	otherTimes      []time.Time // see alsoAt
}

// Group is a named set of people: Members, the members of a Slack user group, or those on call in PagerDuty.
type Group struct {
	Name    string
	Members []string
	// SlackUsergroup is the ID of the user group, or "" if the group has Members.
	SlackUsergroup string `json:",omitempty"`
	// Enroll makes the members of the user group people, even if they are not listed.
	Enroll bool `json:",omitempty"`
	// Manager is the manager of the members, or "".
	Manager string `json:",omitempty"`
	// PagerDutySchedule is the ID of the schedule whose on-call users are the members, or "".
	PagerDutySchedule string `json:",omitempty"`
	// Hours are the group's working hours. Nil means always.
	Hours *Hours
}

// Upstream is an API behind the gate.
type Upstream struct {
	Name string
	// Protocol is [ProtocolMCP] for an MCP server, and "" for an HTTP API.
	Protocol string
	// BaseURL has no user information. Only that of an MCP server may have a query or end in a slash.
	BaseURL *url.URL
	// Credentials are set on every call, after all other headers.
	Credentials []Credential
	// SetHeaders are set on every call, by canonical name, and replace the caller's. They are not secret.
	SetHeaders map[string]string
	// Auth says how Countersign signs in, or is nil.
	Auth *Auth
	// Methods that may be called. Default all of [Methods].
	Methods []string
	// Timeout of one whole exchange. Default 30 s, at most 15 minutes.
	Timeout time.Duration
	// IdleTimeout replaces Timeout for a response of unknown length while it is streamed to a client. The default is
	// Timeout if that is set, and otherwise 5 minutes.
	IdleTimeout time.Duration
	// Hold is how long a request waits for its approval, if its client cannot follow a ticket. Default 45 s.
	Hold time.Duration
	// LateApproval is "on_repeat" if an approved call is sent only while a request waits for it. It is "send" if the call
	// leaves on approval, and "" for the default of [Config.WithLateApproval]. It is not part of the digest.
	LateApproval string
	// MCP offers the upstream as tools at /mcp, or is nil. It is not part of the digest.
	MCP *MCP
	// Idempotent says that a call may be sent again when its outcome is unknown.
	Idempotent bool
	// KeyHeader is the header that idempotent names, in canonical form. It is "" for Idempotency-Key.
	KeyHeader string
	// RetryOn lists the statuses after which a call waits and is sent again, unless a plain allow rule decided it. It is not
	// part of the digest.
	RetryOn []StatusRange
	// RetryThrottled means that retry_on also lists throttled, the preset's own signs of a rate limit.
	RetryThrottled bool
	// Receipt sends the upstream a record of who approved each call.
	Receipt bool
	// MaxBody bounds the body of a call, in bytes. Zero means [Server.MaxBody]. It is not part of the digest.
	MaxBody int64
	// MaxResponseBytes is how much of a response body is kept. Default 1 MiB, at most 8 MiB.
	MaxResponseBytes int64
	// Success are the statuses that count as success. Default 200 to 299.
	Success []StatusRange
	// SuccessWhen is a condition that a successful response must also meet, or "". It is not part of the digest.
	SuccessWhen string
	// Concurrency limits concurrent calls, and Rate limits how many start. Zero means no limit.
	Concurrency int
	Rate        Rate
	Breaker     Breaker
	// CA holds certificate authorities to trust in addition to the system's. Certificate and CertificateKey are the
	// client certificate; both or neither are set. All are PEM.
	CA, Certificate, CertificateKey Secret
	// Proxy is the HTTP proxy, as http://host:port, or nil. ProxyAuthorization is the value of its Proxy-Authorization
	// header.
	Proxy              *url.URL
	ProxyAuthorization Secret
	// RequestHeaders are the names a caller may set, in lower case. Default: accept,
	// accept-language, content-type, idempotency-key, if-match, if-none-match, prefer,
	// x-request-id.
	RequestHeaders []string
	// ResponseHeaders are the names that are kept, in lower case. Default: the preset's, or all.
	// In both lists, * in a name stands for any characters.
	ResponseHeaders []string
	// Preset names the kind of API, such as "stripe", so that its own SDK can use the proxy. It is "" for none. A preset
	// supplies the defaults of both header lists and of the next four fields, which are empty without one.
	Preset string
	// KeyFrom lists where a proxy client may put its key. ErrorFormat is the format of Countersign's errors.
	KeyFrom     []string
	ErrorFormat string
	// IgnoreHeaders are request headers that the proxy drops as noise, even if RequestHeaders matches them.
	IgnoreHeaders []string
	// Paths lists what a path may contain beyond the strict default, such as "encoded_slash".
	Paths []string
	// Hosts are the values of the Host header, in lower case, that select this upstream without the /proxy prefix.
	Hosts []string
	// responseHeadersOmitted is set when ResponseHeaders is the default.
	responseHeadersOmitted bool
	// digestSettings are the settings of an unknown API, before the defaults of later releases are added. Waiting tickets,
	// standing approvals and runs are bound to them.
	digestSettings *upstreamSettings
	// Digest is the hex SHA-256 of a canonical form of all of the above, with references
	// in place of secrets; see [approvals.Binding].
	Digest string
}

// Credential is a header that is set on every call to an upstream, or on every callback to an endpoint.
type Credential struct {
	Header string
	// Prefix is sent before the value, such as "Bearer ".
	Prefix string
	// Value may be the output of a program; see [Secret.Exec].
	Value Secret
	// Cache is how long a program's output is reused. With zero, the program runs for every call.
	Cache time.Duration
}

// StatusRange is a range of HTTP statuses, ends included.
type StatusRange struct {
	From, To int
}

// Succeeded reports whether a status counts as success.
func (u Upstream) Succeeded(status int) bool {
	return slices.ContainsFunc(u.Success, func(r StatusRange) bool { return r.From <= status && status <= r.To })
}

// Rule says which calls it matches and what it requires of them.
type Rule struct {
	Name  string
	Match Match
	// Action is "" for a rule with Continue that has no stages.
	Action approvals.Action
	// Reason is shown to the caller with [approvals.ActionDeny], and to approvers with Continue.
	Reason string
	// Redact lists the parts of a call that are hidden from people; see [approvals.Plan].
	Redact []string
	// Summary tells people what a call does. Nil means that they see only the call.
	Summary *Summary `json:",omitempty"`
	// Report copies values of a call and of its response into its record. It maps their names to CEL expressions.
	Report map[string]string `json:",omitempty"`
	// Preview reads the object of a call before people are asked. Nil means that nothing is read.
	Preview *Preview `json:",omitempty"`
	// ExpiresIn bounds the time for all decisions. Default 24 h; 1 s to 30 d.
	ExpiresIn time.Duration
	// ExecuteWithin bounds the time between approval and call. Default 15 m; 1 s to 24 h.
	ExecuteWithin time.Duration
	// Stages are set only with [approvals.ActionApprove]. An empty Channel or Fallback means the one in [Slack].
	Stages []approvals.Stage
	// Distinct says whether a person counts once per ticket (the default) or once per stage.
	Distinct approvals.Distinct
	// OnStale says what happens when an approval is no longer valid. By default the stage reopens.
	OnStale approvals.OnStale
	// BreakGlass names who may bypass the stages in an emergency. Nil means no one.
	BreakGlass *approvals.BreakGlass
	// Confirm is the confirmation that an approval in Slack needs. The default is a dialog.
	Confirm approvals.Confirm `json:",omitempty"`
	// Budget limits what an allow rule lets each caller do. Nil means no limit.
	Budget *Budget `json:",omitempty"`
	// Success are the statuses that count as success. Nil means the upstream's.
	Success []StatusRange `json:",omitempty"`
	// SuccessWhen replaces [Upstream.SuccessWhen], unless it is "".
	SuccessWhen string `json:",omitempty"`
	// KeyRequired requires an Idempotency-Key, through both the API and the proxy.
	KeyRequired bool `json:",omitempty"`
	// Justification is what the caller must say about a call. Nil means that it may say nothing.
	Justification *Justification `json:",omitempty"`
	// Sensitive keeps the result out of callbacks, so that every read of it is recorded.
	Sensitive bool `json:",omitempty"`
	// Announce is the channel that is told of the calls that the rule allows or denies, or "".
	Announce string `json:",omitempty"`
	// Record is [RecordAccess] if proxied calls get an access record instead of a ticket. Otherwise it is "".
	Record string `json:",omitempty"`
	// Grants are the standing approvals that approvers may give. Nil means none.
	Grants *Grants `json:",omitempty"`
	// Batch lists the waiting calls of one caller together; see [Config.Batches].
	Batch bool `json:",omitempty"`
	// LateApproval overrides [Upstream.LateApproval], unless it is "".
	LateApproval string `json:",omitempty"`
	// Continue means that the rule never decides. It adds its restrictions to those of the later rule that does.
	Continue bool `json:",omitempty"`
	// Unique refuses the duplicates of a call. It needs Continue. Nil means that none are refused.
	Unique *Unique `json:",omitempty"`

	// yieldsExpiresIn and yieldsExecuteWithin are set if a rule with Continue leaves that time to the other rules.
	yieldsExpiresIn, yieldsExecuteWithin bool
	// omitsExecuteWithin is set if ExecuteWithin is the default.
	omitsExecuteWithin bool
	// report has the compiled expressions of Report.
	report map[string]*cel.Expression
}

// Match selects the calls that a rule applies to. An empty field matches everything.
type Match struct {
	Upstream string
	Methods  []string
	// Path is a template; see the package comment.
	Path    string
	Callers []string
	// Tools are names of MCP tools, in which * stands for any characters. With them, no HTTP call matches.
	Tools []string `json:",omitempty"`
	// Operations are names that an upstream's preset gives to calls, in which * stands for any characters.
	Operations []string `json:",omitempty"`
	// Reads selects the calls that are known to change nothing, or if it is false, all others.
	Reads *bool `json:",omitempty"`
	// When is a CEL condition of at most 2 KiB, or "".
	When string
}

// Methods lists the HTTP methods that can be called.
func Methods() []string {
	return []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}
}

// Directory returns the people, groups and owners. The caller must not modify it.
func (c *Config) Directory() approvals.Directory { return c.directory }

// Caller finds a caller by name.
func (c *Config) Caller(name string) (Caller, bool) {
	i, ok := c.callers[name]
	if !ok {
		return Caller{}, false
	}
	return c.Callers[i], true
}

// Upstream finds an upstream by name.
func (c *Config) Upstream(name string) (Upstream, bool) {
	i, ok := c.upstreams[name]
	if !ok {
		return Upstream{}, false
	}
	return c.Upstreams[i], true
}

// KeyRequired reports whether the named rule requires an Idempotency-Key. It is false for an unknown rule.
func (c *Config) KeyRequired(rule string) bool {
	return slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Name == rule && r.KeyRequired })
}

// MayUse reports whether the upstream exists and the caller may use it.
func (c *Config) MayUse(caller Caller, upstream string) bool {
	_, ok := c.upstreams[upstream]
	return ok && slices.Contains(caller.Upstreams, upstream)
}

// Warnings lists the likely mistakes that did not stop the configuration from loading, ordered
// by position. They never contain a secret and do not count towards the digest.
func (c *Config) Warnings() Problems { return slices.Clone(c.warnings) }
