package policy

import (
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/form"
	"countersign/policy/urlpath"
)

// Form lets people ask for a call. It only builds the call, which the rules then treat like any other.
type Form struct {
	Name, Title string
	// For names the people and groups who may use it. Its calls are tickets of Caller.
	For    []string
	Caller string
	Fields []form.Field
	Call   FormCall
	Result form.Result `json:",omitzero"`

	success, failure textTemplate
	// summarized has the fields that the call sends as they are, and the labelled choices that it converts.
	summarized []form.Field
}

// FormCall is the template of a form's call, as it is written. Query, Body and Form are JSON, or "".
type FormCall struct {
	Upstream, Method, Path string
	Query, Body, Form      string `json:",omitempty"`

	path              textTemplate
	query, body, form *valueTemplate
}

// FormsFor lists the forms that a person may use.
func (c *Config) FormsFor(person string) []Form {
	return slices.DeleteFunc(slices.Clone(c.Forms), func(f Form) bool { return !c.MayUseForm(person, f) })
}

// MayUseForm reports whether a person is active, and among those whom a form is for.
func (c *Config) MayUseForm(person string, f Form) bool { return c.directory.Members(f.For)[person] }

// Form finds a form by its name, in any case.
func (c *Config) Form(name string) (Form, bool) {
	i := slices.IndexFunc(c.Forms, func(f Form) bool { return strings.EqualFold(f.Name, name) })
	if i < 0 {
		return Form{}, false
	}
	return c.Forms[i], true
}

// Version identifies what a form's inputs mean, and the call that they build. Values that were entered under another
// version must not be used unseen.
func (f Form) Version() string {
	parts := []any{f.Caller, f.Call}
	for _, field := range f.Fields {
		parts = append(parts, field.Name, field.Type, field.Currency, field.Unit, field.Decimals, field.Labels)
	}
	return digest("countersign-form/v2\n", parts)[:16]
}

// FormMistakes say why a form opens no ticket, in sentences for its person. The key is a field's name, or "" for the form
// as a whole.
type FormMistakes map[string]string

// Fill builds a form's call from what a person has entered, by field. It does not check who may use the form.
func (c *Config) Fill(f Form, person string, entered map[string]string) (approvals.Call, FormMistakes) {
	return c.fill(f, c.requesterFacts(person), entered)
}

func (c *Config) fill(f Form, requester, entered map[string]string) (approvals.Call, FormMistakes) {
	upstream, _ := c.Upstream(f.Call.Upstream)
	b := callBuilder{fields: make(map[string]any), requester: requester, paths: upstream.Allowlist().Paths, mistakes: FormMistakes{}}
	texts := make(map[string]string)
	for _, field := range f.Fields {
		switch value, text, err := field.Read(entered[field.Name]); {
		case err != nil:
			b.mistakes[field.Name] = err.Error()
		case value != nil:
			b.fields[field.Name], texts[field.Name] = value, text
		}
	}
	if len(b.mistakes) > 0 {
		return approvals.Call{}, b.mistakes
	}
	call := b.build(f.Call)
	if len(b.mistakes) > 0 {
		return approvals.Call{}, b.mistakes
	}
	if why := c.refusal(call); why != "" {
		return approvals.Call{}, FormMistakes{"": "This call cannot be sent: " + why + "."}
	}
	if len(texts) > 0 {
		call.FormValues = texts
	}
	return call, nil
}

// requesterFacts returns the variable requester of a form's expressions. The name is the stored one, because a person
// who is not listed chooses their own name in Slack.
func (c *Config) requesterFacts(person string) map[string]string {
	p := c.directory.People[person]
	out := map[string]string{"name": person}
	if u, _ := c.SlackUser(p.Slack); p.Email == "" && u.EmailConfirmed {
		p.Email = u.Email
	}
	if p.Email != "" {
		out["email"] = p.Email
	}
	return out
}

// FormRefusal says why a plan opens no ticket for a form's call, or returns "". A Slack sign-in is all that a form takes,
// so a rule must ask people.
func FormRefusal(plan approvals.Plan) string {
	reason := strings.TrimSuffix(plan.Reason, ".")
	switch {
	case plan.Action == approvals.ActionAllow:
		return fmt.Sprintf("Rule %q would send this call without approval, which a form may not do. Tell an operator.", plan.Rule)
	case plan.Action == approvals.ActionApprove:
		return ""
	case plan.Rule == "" || reason == "denied by rule "+plan.Rule:
		return "This call is refused: " + reason + "."
	}
	return fmt.Sprintf("Rule %q denies this call: %s.", plan.Rule, reason)
}

// mayMatch reports whether a rule could match a call of the form. path has the segments of its path, with any values.
func (f Form) mayMatch(m Match, route urlpath.Template, path []string) bool {
	return (m.Upstream == "" || m.Upstream == f.Call.Upstream) && mayShare(m.Methods, []string{f.Call.Method}) &&
		mayShare(m.Callers, []string{f.Caller}) && len(m.Tools) == 0 && route.Fits(path, true)
}

// rulesOfForm returns the rules that could match a call of a form.
func (c *Config) rulesOfForm(f Form) (rules []Rule) {
	u, _ := c.Upstream(f.Call.Upstream)
	path, _ := u.splitPath(strings.Join(f.Call.path.literals, "x"))
	for i, r := range c.Rules {
		if f.mayMatch(r.Match, c.rules.paths[i], path) {
			rules = append(rules, r)
		}
	}
	return rules
}

// AsksSensitive reports whether a sensitive rule could match a call of a form.
func (c *Config) AsksSensitive(f Form) bool {
	return slices.ContainsFunc(c.rulesOfForm(f), func(r Rule) bool { return r.Sensitive })
}

func (r Rule) ownCallsWithoutPasskey() bool {
	return r.BreakGlass != nil && r.BreakGlass.OwnCalls && r.BreakGlass.Assurance == approvals.AssuranceNone
}
