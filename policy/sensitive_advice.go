package policy

import (
	"net/http"
	"slices"
	"strings"

	"countersign/internal/call/display"
	"countersign/internal/form"
	"countersign/policy/yamlfile"
)

// adviseOnSensitiveBatches advises on each rule with batch whose calls can have a sensitive body.
func (d *decoder) adviseOnSensitiveBatches(c *Config) (out Problems) {
	for _, r := range d.draft.rules {
		i := slices.IndexFunc(c.Rules, func(built Rule) bool { return built.Name == r.Name })
		if i < 0 || !r.Batch || !mayHaveBody(c.Rules[i].Match) {
			continue
		}
		addsSensitive := func(other Rule) bool {
			return other.Sensitive && other.Continue && mayOverlap(other.Match, c.Rules[i].Match)
		}
		if r.Sensitive || slices.ContainsFunc(c.Rules[:i], addsSensitive) {
			out = append(out, yamlfile.Advice(r.at, "approvers review each one alone", "rule %q has batch, but a sensitive call with a body is never batched", r.Name))
		}
	}
	return out
}

// adviseOnSensitiveBudgets advises on each budget whose calls would otherwise be sensitive. Only their titles follow the rule
// beyond the budget.
func (d *decoder) adviseOnSensitiveBudgets(c *Config) (out Problems) {
	for _, r := range d.draft.rules {
		i := slices.IndexFunc(c.Rules, func(built Rule) bool { return built.Name == r.Name })
		if i < 0 || c.Rules[i].Budget == nil || r.Sensitive {
			continue
		}
		own := c.Rules[i].Match
		alike := func(other Rule) bool { return mayOverlap(other.Match, own) && other.Match.Path == own.Path }
		added := slices.ContainsFunc(c.Rules[:i], func(other Rule) bool { return other.Sensitive && other.Continue && mayOverlap(other.Match, own) })
		later := c.Rules[i+1:]
		if beyond := slices.IndexFunc(later, alike); !added && beyond >= 0 && later[beyond].Sensitive {
			out = append(out, yamlfile.Advice(r.at, "add sensitive: true", "rule %q is sensitive, but the calls within the budget of %q are not", later[beyond].Name, r.Name))
		}
	}
	return out
}

func mayHaveBody(m Match) bool {
	return mayShareMethod(m.Methods, []string{http.MethodPost, http.MethodPut, http.MethodPatch})
}

// mayOverlap reports whether two rules can match one call, as far as their upstreams and methods tell.
func mayOverlap(a, b Match) bool {
	sameUpstream := a.Upstream == "" || b.Upstream == "" || a.Upstream == b.Upstream
	return sameUpstream && mayShareMethod(a.Methods, b.Methods)
}

// mayShareMethod takes an empty list for all methods.
func mayShareMethod(a, b []string) bool {
	return len(a) == 0 || len(b) == 0 || slices.ContainsFunc(a, func(method string) bool { return slices.Contains(b, method) })
}

// checkErasable advises on a typed text in the path or the query of a sensitive call. Shredding removes neither from the log.
func (a *formAdviser) checkErasable(rules []Rule) {
	if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Sensitive }) {
		return
	}
	redacted := display.NewRedaction(redactions(rules))
	for _, use := range a.uses {
		part, _, _ := strings.Cut(use.place, ".")
		inPlainQuery := part == "query" && !redacted.Hides(use.place)
		inLog := part == "path" || inPlainQuery
		for _, f := range a.Fields {
			if inLog && mayBePersonal(f) && slices.Contains(use.Fields, "fields."+f.Name) {
				a.advise(use.at, "send it in the body, or give the field a pattern that admits only an ID",
					"the field %q is in the %s of a sensitive call, so it stays in the audit log after an erasure", f.Name, part)
			}
		}
	}
}

// mayBePersonal reports whether a field takes any text, an e-mail address or a phone number.
func mayBePersonal(f form.Field) bool {
	return f.Type == form.Text && (f.Pattern == "" || strings.Contains(f.Pattern, "@") || strings.Contains(f.Pattern, `\+`))
}
