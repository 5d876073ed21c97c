package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"countersign/db"
	"countersign/internal/callcheck"
	"countersign/policy"
)

// policiesPage is the policy as a person reads it, and a place to try a call.
type policiesPage struct {
	Rules     []policy.Rule
	Digest    string
	Processes []db.Process
	// Loaded are the latest takings over of a configuration, by whichever process.
	Loaded  []record
	Callers []string
	Methods []string
	// Upstreams are the names that a call can be tried on.
	Upstreams []string
	Try       attempt
	// Told is what came of the attempt; nil: nothing was tried.
	Told *policy.Explanation
	// Mistake is why nothing could be said of it.
	Mistake string
}

// attempt is a call as it was typed.
type attempt struct{ Caller, Method, Upstream, Path, Body, OnBehalfOf string }

// maxTried bounds the body of a call that is tried, in bytes.
const maxTried = 64 << 10

// policies shows the rules in force and what they make of a call. Nothing is written.
func (v *visit) policies() error {
	page := policiesPage{Rules: v.config.Rules, Digest: v.config.Digest, Methods: policy.Methods(), Upstreams: v.upstreams()}
	for _, c := range v.config.Callers {
		page.Callers = append(page.Callers, c.Name)
	}
	if v.r.Method == http.MethodPost {
		page.Try = attempt{
			Caller: v.r.PostFormValue("caller"), Method: v.r.PostFormValue("method"), Upstream: strings.TrimSpace(v.r.PostFormValue("upstream")),
			Path: strings.TrimSpace(v.r.PostFormValue("path")), Body: v.r.PostFormValue("body"), OnBehalfOf: strings.TrimSpace(v.r.PostFormValue("person")),
		}
		page.Told, page.Mistake = v.try(page.Try)
	}
	var err error
	if page.Processes, err = v.c.Store.Processes(v.ctx()); err != nil {
		return err
	}
	if page.Loaded, err = v.loaded(); err != nil {
		return err
	}
	return v.render(http.StatusOK, "policies", page)
}

// try asks the policy in force about a call.
func (v *visit) try(a attempt) (*policy.Explanation, string) {
	caller, known := v.config.Caller(a.Caller)
	switch {
	case !known:
		return nil, "Choose a caller."
	case a.Upstream == "" || !strings.HasPrefix(a.Path, "/"):
		return nil, "Enter an upstream and a path that begins with /."
	case len(a.Body) > maxTried || len(a.Path) > 4096:
		return nil, "That call is too long to test here."
	}
	if _, known := v.config.Upstream(a.Upstream); !known {
		return nil, fmt.Sprintf("There is no upstream %q. Choose one of: %s.", a.Upstream, listed(v.upstreams()))
	}
	if body := strings.TrimSpace(a.Body); strings.HasPrefix(body, "{") && !json.Valid([]byte(body)) {
		return nil, "The body looks like JSON but is not valid. Check for a missing bracket, comma or quote."
	}
	person, known := policy.PersonOf(v.config.Directory(), a.OnBehalfOf)
	if !known {
		return nil, fmt.Sprintf("There is no person %q.", a.OnBehalfOf)
	}
	call := callcheck.Typed(a.Upstream, a.Method, a.Path, nil, []byte(a.Body))
	config := v.config
	used, err := v.c.Store.BudgetsUsed(v.ctx(), caller.Name, config.BudgetPlans(caller, person, call, v.now, time.Time{}))
	if err == nil {
		config, err = config.WithBudgetsUsed(used)
	}
	if err != nil {
		return nil, "The caller's budgets could not be read. Try again."
	}
	told := config.ExplainSubmit(caller, person, call, v.now, time.Time{})
	return &told, ""
}

// upstreams are the names that a call can be tried on.
func (v *visit) upstreams() (out []string) {
	for _, u := range v.config.Upstreams {
		out = append(out, u.Name)
	}
	return out
}

// loaded lists the latest configurations that processes took over.
func (v *visit) loaded() (out []record, err error) {
	found, _, err := v.c.Store.AuditEvents(v.ctx(), db.AuditFilter{Streams: []string{configStream}, Limit: 8})
	for _, e := range found {
		out = append(out, record{AuditEvent: e, Said: said(e)})
	}
	return out, err
}

// configStream has the events of configurations.
const configStream = "config"
