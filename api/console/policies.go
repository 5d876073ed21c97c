package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/db/history"
	"countersign/internal/call/callcheck"
	"countersign/policy"
	"countersign/policy/ruletext"
)

// policiesPage shows the rules, and a form to try a call against them.
type policiesPage struct {
	Rules, Runs []ruletext.Rule
	// Digest tells whether a process has these rules. People see only Version, which is their name in History.
	Digest, Version string
	History         history.Timeline
	Processes       []execution.Process
	// Refused is set if the latest attempt to load a configuration has failed.
	Refused *auditlog.AuditEvent
	Callers []string
	Methods []string
	// Upstreams are the choices for the form.
	Upstreams []string
	Try       trialCall
	// Explanation is the policy's decision on the call, or nil if none was tried.
	Explanation *policy.Explanation
	// Grants are the caller's open standing approvals under the rule. One of them may cover the call.
	Grants []grantRow
	// Mistake says why the call could not be tried.
	Mistake string
}

// trialCall holds the values of the "Try a call" form.
type trialCall struct{ Caller, Method, Upstream, Path, Body, OnBehalfOf string }

// maxTried bounds the body of a call that is tried, in bytes.
const maxTried = 64 << 10

// policies shows the current rules, and explains a call if the form was posted. It writes nothing.
func (v *visit) policies() error {
	page := policiesPage{Digest: v.config.Digest, Methods: policy.Methods(), Upstreams: v.upstreams()}
	for _, r := range v.config.Rules {
		page.Rules = append(page.Rules, ruletext.Describe(r))
	}
	for _, r := range v.config.Runs {
		page.Runs = append(page.Runs, ruletext.DescribeRun(r))
	}
	for _, c := range v.config.Callers {
		page.Callers = append(page.Callers, c.Name)
	}
	if v.r.Method == http.MethodPost {
		page.Try = trialCall{
			Caller: v.r.PostFormValue("caller"), Method: v.r.PostFormValue("method"), Upstream: strings.TrimSpace(v.r.PostFormValue("upstream")),
			Path: strings.TrimSpace(v.r.PostFormValue("path")), Body: v.r.PostFormValue("body"), OnBehalfOf: strings.TrimSpace(v.r.PostFormValue("person")),
		}
		page.Explanation, page.Mistake = v.try(page.Try)
	}
	var err error
	if e := page.Explanation; e != nil && e.Plan.Grants != nil {
		if page.Grants, _, err = v.grantRows(); err != nil {
			return err
		}
		page.Grants = slices.DeleteFunc(page.Grants, func(g grantRow) bool { return g.Caller != page.Try.Caller || g.Plan.Rule != e.Plan.Rule })
	}
	if page.Processes, err = v.store.Processes(v.ctx()); err != nil {
		return err
	}
	if page.History, err = history.Read(v.ctx(), v.store.ConfigHistory()); err != nil {
		return err
	}
	page.Version = page.History.VersionOf(page.Digest)
	if page.Refused, err = v.refusedLoad(); err != nil {
		return err
	}
	return v.render(http.StatusOK, "policies", page)
}

// try explains a call under the current policy, or says why it cannot.
func (v *visit) try(a trialCall) (*policy.Explanation, string) {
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
		return nil, fmt.Sprintf("There is no upstream %q. Choose one of: %s.", a.Upstream, spelledNames(v.upstreams()))
	}
	if body := strings.TrimSpace(a.Body); strings.HasPrefix(body, "{") && !json.Valid([]byte(body)) {
		return nil, "The body looks like JSON but is not valid. Check for a missing bracket, comma or quote."
	}
	person, known := v.config.AssumeRequester(caller, a.OnBehalfOf)
	if !known {
		return nil, fmt.Sprintf("There is no person %q.", a.OnBehalfOf)
	}
	call := callcheck.Typed(a.Upstream, a.Method, a.Path, nil, []byte(a.Body))
	config := v.config
	used, err := v.store.BudgetsUsed(v.ctx(), caller.Name, config.BudgetPlans(caller, person, call, v.now, time.Time{}))
	if err == nil {
		config, err = config.WithBudgetsUsed(used)
	}
	if err != nil {
		return nil, "The caller's budgets could not be read. Try again."
	}
	told := config.ExplainSubmit(caller, person, call, v.now, time.Time{})
	return &told, ""
}

// upstreams lists the names of all upstreams.
func (v *visit) upstreams() (out []string) {
	for _, u := range v.config.Upstreams {
		out = append(out, u.Name)
	}
	return out
}

// refusedLoad returns the latest event about the configuration if that is a refusal, and otherwise nil.
func (v *visit) refusedLoad() (refused *auditlog.AuditEvent, _ error) {
	found, _, err := v.store.AuditEvents(v.ctx(), auditlog.AuditFilter{Streams: []string{configStream}, Limit: 1})
	if len(found) > 0 && found[0].Type == "config.refused" {
		refused = &found[0]
	}
	return refused, err
}

// configStream is the audit stream of configuration loads.
const configStream = "config"
