package gate

import (
	"cmp"
	"slices"
	"sync"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// Client is the authenticated client of one request.
type Client struct {
	// Config is the snapshot of the configuration that the whole request uses.
	Config *policy.Config
	// Either Caller or Person is set; the other has an empty name.
	Caller policy.Caller
	Person approvals.Person
	// APIKey is the caller's key. For a token it is the zero value, which allows everything.
	APIKey policy.CallerKey
	// Requester is set if the caller's token names the requester of its calls.
	Requester *policy.TokenRequester
	// Run is the ticket of the run whose key the client used, as it was when the request arrived. Otherwise it is nil.
	Run *approvals.Ticket
	// Ref names the key or account in the audit log. Via is the channel, if it is not the API.
	Ref, Via string
	// Trace is the traceparent, which callbacks repeat.
	Trace string

	// Ticket is the ticket that the request is about. Replayed means that an earlier request opened it.
	Ticket   string
	Replayed bool

	release func()
}

// Actor returns the client as the audit log names it.
func (c *Client) Actor() approvals.Actor {
	if c.Person.Name != "" {
		return approvals.Actor{Kind: approvals.ActorPerson, Name: c.Person.Name, Via: cmp.Or(c.Via, "api"), Ref: c.Ref}
	}
	return approvals.Actor{Kind: approvals.ActorCaller, Name: c.Caller.Name, Via: "api", Ref: c.Ref}
}

// Principal returns a key that is unique across callers and people, for limits and page tokens.
func (c *Client) Principal() string {
	if c.Person.Name != "" {
		return "person " + c.Person.Name
	}
	return "caller " + c.Caller.Name
}

// Owner returns the caller's name. It fails for any other client, because the store treats an empty name as every
// caller.
func (c *Client) Owner() (string, error) {
	if c.Caller.Name == "" {
		return "", problem.New(problem.Unauthenticated, "a valid API key is needed")
	}
	return c.Caller.Name, nil
}

// IsOperator reports whether the client is an operator.
func (c *Client) IsOperator() bool {
	return c.Person.Name != "" && c.Config.Operator(c.Person.Name)
}

// IsAuditor reports whether the client is an auditor.
func (c *Client) IsAuditor() bool {
	return c.Person.Name != "" && c.Config.Auditor(c.Person.Name)
}

// SeesAll reports whether the client may see every ticket.
func (c *Client) SeesAll() bool { return c.IsOperator() || c.IsAuditor() }

// Sees reports whether a person may see a ticket. It is false for callers, whose tickets are looked up by caller name.
func (c *Client) Sees(t approvals.Ticket) bool { return c.Config.Sees(c.Person.Name, t) }

// ReadsTicketsOf reports whether the client is this caller, with a key that may read its tickets.
func (c *Client) ReadsTicketsOf(caller string) bool {
	return c.Caller.Name == caller && c.APIKey.May(policy.ScopeRead)
}

// Owns reports whether the client is an owner of the caller.
func (c *Client) Owns(caller string) bool {
	return c.Person.Name != "" && slices.Contains(c.Config.Directory().Owners[caller], c.Person.Name)
}

// MayCall refuses a call that the caller may make but this key may not. A key's restrictions limit what it submits, not
// which of the caller's tickets it sees.
func (c *Client) MayCall(call approvals.Call) error {
	if c.APIKey.MayCall(call.Upstream, call.Method) || call.Method == approvals.RunMethod { // the run's key inherits the limits
		return nil
	}
	f := problem.List(problem.UpstreamMethod, []problem.Item{{
		Pointer: "#/method", Detail: "this key allows only: " + plural.Names(c.APIKey.Methods, maxNames),
	}})
	f.Allowed = c.APIKey.Methods
	return f
}

// MaySupersede requires the cancel scope, because superseding a ticket cancels it.
func (c *Client) MaySupersede(ticket string) error {
	if ticket == "" || c.APIKey.May(policy.ScopeCancel) {
		return nil
	}
	return problem.New(problem.ScopeMissing, "this key lacks the scope %q, which superseding a ticket requires", policy.ScopeCancel)
}

// OnRelease adds a function that runs once, when the request ends or starts to wait.
func (c *Client) OnRelease(do func()) {
	before := c.release
	c.release = sync.OnceFunc(func() {
		do()
		if before != nil {
			before()
		}
	})
}

// Release frees the request's concurrency slots. A request that waits does not count as load.
func (c *Client) Release() {
	if c.release != nil {
		c.release()
	}
}

// NeedScope refuses a person, and a key that lacks one of [policy.Scopes].
func (c *Client) NeedScope(scope string) error {
	switch {
	case c.Person.Name != "":
		return problem.New(problem.NotACaller, "a personal key or token cannot do this; use a caller's key (csk_…)")
	case !c.APIKey.May(scope):
		return problem.New(problem.ScopeMissing, "this key lacks the scope %q", scope)
	}
	return nil
}
