package gate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/call/callcheck"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

const (
	// verifiedFor is how long a verified endpoint is trusted without reading it again. An unverified one is never cached.
	verifiedFor = time.Minute
	maxVerified = 10_000
	// challengeTime is how long a due challenge takes at most with a quick receiver. Workers look for one every 2 s.
	challengeTime = 5 * time.Second
	// challengeSoon is the longest time until the next challenge for which a submit waits.
	challengeSoon = 3 * time.Second
)

// callback validates a submit's callback and requires a verified endpoint.
func (g *Gate) callback(ctx context.Context, c *Client, wanted *Callback) (*approvals.Callback, error) {
	out, endpoint, err := g.callbackOf(c.Caller, wanted)
	if out == nil || err != nil {
		return nil, err
	}
	return out, g.checkVerified(ctx, c, endpoint, wanted.URL)
}

// callbackOf validates a callback's URL and events. It returns nil if there is no callback. Origins are compared after
// parsing, never as string prefixes.
func (g *Gate) callbackOf(caller policy.Caller, c *Callback) (*approvals.Callback, policy.Endpoint, error) {
	if c == nil {
		return nil, policy.Endpoint{}, nil
	}
	origin, err := g.CheckCallbackURL(c.URL)
	if err != nil {
		return nil, policy.Endpoint{}, problem.List(problem.CallbackRefused, []problem.Item{problem.At("#/callback/url", err)})
	}
	endpoint, listed := caller.Endpoint(origin)
	if !listed {
		return nil, policy.Endpoint{}, problem.List(problem.CallbackRefused, []problem.Item{{
			Pointer: "#/callback/url", Detail: "the URL is not under a callback origin of this caller; add " + origin + " to the caller's callbacks.origins",
		}})
	}
	out := &approvals.Callback{URL: c.URL, Payload: endpoint.Payload}
	for i, e := range c.Events {
		if e == approvals.EventChecked && caller.CallbackFindings { // it comes unasked
			continue
		}
		if !slices.Contains(approvals.CallbackEvents(), e) {
			return nil, policy.Endpoint{}, problem.List(problem.ValidationFailed, []problem.Item{{
				Pointer: fmt.Sprintf("#/callback/events/%d", i), Detail: unknownEvent(e),
			}})
		}
		if !slices.Contains(out.Events, e) {
			out.Events = append(out.Events, e)
		}
	}
	return out, endpoint, nil
}

func unknownEvent(e approvals.EventType) string {
	detail := "there is no event " + problem.Quote(string(e))
	if e == approvals.EventChecked {
		return "a submit cannot ask for ticket.checked; every correction sends it, and callbacks.findings: true on the caller adds confirmations"
	}
	known := make([]string, 0, len(approvals.CallbackEvents()))
	for _, k := range approvals.CallbackEvents() {
		known = append(known, string(k))
	}
	if near := problem.Nearest(string(e), known); near != "" {
		detail += " (did you mean " + problem.Quote(near) + "?)"
	}
	return detail
}

// checkVerified refuses a callback to an unverified endpoint. It first schedules a challenge, and waits briefly for it.
// The challenge goes to the configured path, or else to the submit's callback URL.
func (g *Gate) checkVerified(ctx context.Context, c *Client, e policy.Endpoint, address string) error {
	id := callbacks.EndpointID(c.Caller.Name, e.Origin)
	at, cached := g.verified.Get(id)
	recentlyVerified := cached && g.Now().Before(at.Add(verifiedFor))
	if e.Waived || recentlyVerified {
		return nil
	}
	found, err := g.Store.Endpoint(ctx, c.Caller.Name, e.Origin)
	if err != nil && approvals.ErrorCode(err) != approvals.CodeNotFound {
		return fmt.Errorf("read the endpoint of %s: %w", e.Origin, err)
	}
	if found.Verification != callbacks.Verified {
		probe := address
		if e.Verify != "" {
			probe = e.Origin + e.Verify
		}
		due, err := g.Store.WantVerification(ctx, c.Caller.Name, e.Origin, probe)
		if err != nil {
			return fmt.Errorf("schedule the verification of %s: %w", e.Origin, err)
		}
		if due <= challengeSoon {
			found = g.awaitChallenge(ctx, c, e, found, due+challengeTime)
		}
		if found.Verification != callbacks.Verified {
			return unverified(e, found, due)
		}
	}
	g.verified.Add(id, g.Now())
	return nil
}

// awaitChallenge returns an endpoint once a challenge has ended, or as it was if none ends in time. It counts as one of
// the caller's waits, so a dead receiver cannot tie up the server.
func (g *Gate) awaitChallenge(ctx context.Context, c *Client, e policy.Endpoint, before callbacks.Endpoint, limit time.Duration) callbacks.Endpoint {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	end, err := g.BeginWait(c, cancel)
	if err != nil {
		return before
	}
	defer end()
	for range sleep.Ticks(ctx, 200*time.Millisecond) {
		now, err := g.Store.Endpoint(ctx, c.Caller.Name, e.Origin)
		if err == nil && (now.Verification == callbacks.Verified || now.VerifyTries > before.VerifyTries) {
			return now
		}
	}
	return before
}

// unverified explains the last challenge. due is the time until the next one.
func unverified(e policy.Endpoint, found callbacks.Endpoint, due time.Duration) error {
	again := max(due, time.Second).Round(time.Second)
	detail := "this callback endpoint has not answered its challenge, the signed endpoint.verification event. "
	if found.VerifyError != "" {
		detail = "this callback endpoint failed its challenge: " + found.VerifyError + ". "
	}
	if found.VerifyError != callcheck.IgnoredChallenge { // that receiver has met these conditions
		detail += "The receiver must run, have the caller's callbacks.secret, and answer at " + cmp.Or(e.Verify, "the first URL that was submitted") +
			" without a redirect. The origin's verify sets that path. "
	}
	detail += fmt.Sprintf("Submit again in %d s", again/time.Second)
	f := problem.List(problem.CallbackUnverified, []problem.Item{{Pointer: "#/callback/url", Detail: shorten.Bytes(detail, problem.MaxEcho)}})
	f.Detail = e.Origin + ": " + detail
	return f.RetryAfter(again)
}
