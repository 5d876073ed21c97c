package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"countersign/internal/call/callcheck"
	"countersign/internal/form"
	"countersign/policy/cel"
	"countersign/policy/yamlfile"
)

// Advice lists the likely mistakes in forms. Unlike [Config.Warnings], they are no reason to refuse a configuration.
func (c *Config) Advice() Problems { return slices.Clone(c.advice) }

// formAdviser collects the advice on one form.
type formAdviser struct {
	formDraft
	out Problems
}

func (a *formAdviser) advise(at yamlfile.Pos, hint, format string, args ...any) {
	if p := yamlfile.Advice(at, hint, format, args...); !slices.Contains(a.out, p) {
		a.out = append(a.out, p)
	}
}

// adviseOnForms returns [Config.Advice] for the configuration that was built from the draft.
func (d *decoder) adviseOnForms(c *Config) (out Problems) {
	for _, f := range d.draft.forms {
		a := formAdviser{formDraft: f}
		reach := c.reachOf(f)
		for _, use := range f.uses {
			a.checkUse(use)
		}
		a.checkCurrency()
		a.checkRules(reach)
		a.checkOwnCalls(c)
		a.checkErasable(c.rulesOfForm(a.Form))
		a.checkResultHeaders(c)
		for _, r := range reach.asking {
			a.checkSummary(r, reach.stripe)
		}
		out = append(out, a.out...)
	}
	return out
}

// checkUse advises on one expression of the call.
func (a *formAdviser) checkUse(use expressionUse) {
	price := false
	for _, f := range a.Fields {
		if !slices.Contains(use.Fields, "fields."+f.Name) {
			continue
		}
		price = price || f.Type == form.Money && use.before != "$"
		minor := f.Type == form.Money && f.Unit == form.Minor
		inSentence := use.MakesSentence(f.Name) || !use.whole && use.place != "path" && !use.Computes(f.Name)
		switch {
		case minor && use.MakesFloat(f.Name):
			a.advise(use.at, "give the field unit: major or unit: decimal, and write fields."+f.Name+" alone",
				"the amount %q passes through a float, which drops digits and ignores the currency's decimal places", f.Name)
		case minor && inSentence && f.Decimals > 0:
			a.advise(use.at, "if people read it, give the field unit: decimal", "the amount %q is in minor units within a text, so 1 %s reads as 1%s",
				f.Name, f.Currency, strings.Repeat("0", f.Decimals))
		case f.Optional && use.shifts && use.sends(f.Name):
			a.advise(use.at, keepPlace(f), "if the optional field %q is empty, the later items of this list move up", f.Name)
		}
	}
	if strings.HasSuffix(use.before, "$") && !price {
		a.advise(use.at, "write {{ }} without it", "the dollar sign before {{ is sent with the value")
	}
}

// keepPlace says how an empty field keeps its place in a list.
func keepPlace(f form.Field) string {
	if f.Unit != form.Minor {
		return "if their positions matter, make it required"
	}
	return fmt.Sprintf("to send null instead, write {{ has(fields.%s) ? fields.%[1]s : null }}", f.Name)
}

// checkCurrency advises on an amount that the call sends beside another currency than its field has.
func (a *formAdviser) checkCurrency() {
	for _, use := range a.uses {
		f, isMoney := a.amountOf(use)
		beside := use.place[:strings.LastIndex(use.place, ".")+1] + "currency"
		if code := strings.ToUpper(a.constants[beside]); isMoney && cel.KnownCurrency(code) && code != f.Currency {
			a.advise(use.at, "each currency needs its own form", "the field %q is in %s, but %s is %s", f.Name, f.Currency, beside, code)
		}
	}
}

// amountOf returns the money field that an expression sends unchanged.
func (a *formAdviser) amountOf(use expressionUse) (form.Field, bool) {
	i := slices.IndexFunc(a.Fields, func(f form.Field) bool { return f.Type == form.Money && use.sends(f.Name) })
	if i < 0 {
		return form.Field{}, false
	}
	return a.Fields[i], true
}

// checkRules advises on a form whose calls no rule asks approvers for, and on a result that a rule turns off.
func (a *formAdviser) checkRules(reach formReach) {
	const never = "no call of the form %q can be submitted: "
	call := a.Call.Method + " " + a.Call.Path
	switch {
	case len(reach.asking) > 0:
	case reach.decides != nil:
		a.advise(a.path.At, "correct the call, or put a rule with stages before that one", never+"rule %q always has the action %s for %s",
			a.Name, reach.decides.Name, reach.decides.Action, call)
	default:
		a.advise(a.path.At, "correct the call, or add a rule with stages", never+"no rule asks approvers for %s", a.Name, call)
	}
	for _, r := range reach.asking {
		if r.Sensitive && a.Result.Success+a.Result.Failure != "" {
			a.advise(a.resultAt, "use download: true instead", "the texts of result do not apply under rule %q, which is sensitive", r.Name)
		}
	}
}

// checkOwnCalls advises on a rule whose own_calls needs more than a form's sign-in.
func (a *formAdviser) checkOwnCalls(c *Config) {
	for _, r := range c.rulesOfForm(a.Form) {
		if r.ownCallsWithoutPasskey() {
			a.advise(a.name.At, "if it should, give the rule assurance: passkey", "own_calls of rule %s does not apply to the calls of form %s", r.Name, a.Name)
		}
	}
}

// checkResultHeaders advises on a result that reads a header which is not stored.
func (a *formAdviser) checkResultHeaders(c *Config) {
	u, _ := c.Upstream(a.upstream.Text)
	for _, e := range slices.Concat(a.success.expressions, a.failure.expressions) {
		for _, name := range e.Headers {
			if callcheck.KeepsResponseHeader(u.ResponseHeaders, name) {
				continue
			}
			hint := "add it to the upstream's response_headers"
			if !callcheck.KeepsResponseHeader([]string{name}, name) {
				hint = "no setting stores it, so remove it from the text"
			}
			a.advise(a.resultAt, hint, "upstream %q does not store the header %q, so the result shows %s", u.Name, name, resultGap)
		}
	}
}

// checkSummary advises on a rule's summary that shows another amount than the person typed.
func (a *formAdviser) checkSummary(r Rule, stripe bool) {
	if r.Summary == nil {
		return
	}
	var calls []cel.MoneyCall
	for _, e := range slices.Concat(r.Summary.title, r.Summary.fields) {
		calls = append(calls, e.MoneyCalls()...)
	}
	for _, call := range calls {
		call.Currency = strings.ToUpper(cmp.Or(call.Currency, a.constants[call.CurrencyFrom]))
		for _, use := range a.uses {
			f, isMoney := a.amountOf(use)
			if !isMoney || use.place != call.Amount {
				continue
			}
			if other := moneyMismatch(call, f, stripe); other != "" {
				a.advise(use.at, "write "+moneyCallFor(f, use.place)+" there, or correct the field",
					"the summary of rule %q shows %s with another %s than the field %q has", r.Name, use.place, other, f.Name)
			}
		}
	}
}

// moneyMismatch names what a summary's call reads otherwise than a field sends it, or returns "".
func moneyMismatch(call cel.MoneyCall, f form.Field, stripe bool) string {
	read := call.Places // by how many places the call moves the decimal point
	switch {
	case call.Major:
		read = 0
	case read < 0:
		read = cel.DecimalPlaces(f.Currency, stripe)
	}
	minor := f.Unit == form.Minor
	switch {
	case call.Currency != "" && call.Currency != f.Currency:
		return "currency"
	case call.Major == minor && (f.Decimals > 0 || read > 0):
		return "unit"
	case minor && read != f.Decimals:
		return "number of decimal places"
	}
	return ""
}

// moneyCallFor returns the expression that shows a field's amount at a place of the call.
func moneyCallFor(f form.Field, place string) string {
	if f.Unit != form.Minor {
		return fmt.Sprintf("money_major(%s, '%s')", place, f.Currency)
	}
	return fmt.Sprintf("money(%s, '%s', %d)", place, f.Currency, f.Decimals)
}
