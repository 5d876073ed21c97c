package policy

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const (
	maxBudgetCalls  = 1_000_000_000
	maxBudgetWindow = 366 * day
)

// budget decodes the budget of a rule.
func (d *decoder) budget(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		var calls int
		var callsAt yamlfile.Pos
		b, before := &Budget{}, len(d.Problems)
		d.Object(n, "budget", yamlfile.Fields{
			"sum":   d.budgetSum(b),
			"max":   d.budgetMax(&b.Max),
			"calls": d.Number(&calls, &callsAt, 1, maxBudgetCalls),
			"per":   d.Duration(&b.Per, time.Second, maxBudgetWindow),
		}, "per")
		const hint = "write {sum: body.amount, max: 5000, per: 24h} or {calls: 20, per: 24h}"
		switch {
		case len(d.Problems) > before:
		case calls > 0 && (b.Sum != "" || b.Max != ""):
			d.Problem(d.At(n), hint, "a budget has calls, or sum and max, not both")
		case calls > 0:
			b.Max = strconv.Itoa(calls)
		case b.Sum == "" || b.Max == "":
			d.Problem(d.At(n), hint, "a budget needs calls, or sum and max")
		}
		r.Budget = b
	}
}

func (d *decoder) budgetSum(b *Budget) yamlfile.Field {
	return func(n ast.Node) {
		text, ok := d.TextOf(n)
		switch {
		case !ok:
		case len(text) > cel.MaxCondition:
			d.Problem(d.At(n), "", "%s is longer than %s", d.Label, yamlfile.FormatSize(cel.MaxCondition))
		case !d.disguised(n, text):
			var faults []cel.Fault
			b.Sum = strings.TrimSpace(text)
			b.sum, faults = cel.CompileSum(text)
			for _, f := range faults {
				d.Problem(d.Locate(n, text).Pos(f.Line, f.Col), f.Hint, "%s", f.Message)
			}
		}
	}
}

// budgetMax decodes a positive decimal number. It accepts 1_000, and 1e+06 as tools such as Helm write it.
func (d *decoder) budgetMax(dst *string) yamlfile.Field {
	return func(n ast.Node) {
		text := strings.ReplaceAll(n.GetToken().Value, "_", "")
		if v, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, "eE") {
			text = strconv.FormatFloat(v, 'f', -1, 64)
		}
		if *dst = (approvals.Budget{Amount: text}).Add("0"); !cel.IsAmount(text) || *dst == "0" {
			d.Problem(d.At(n), "write 5000 or 49.99", "%s must be a number above 0", d.Label)
		}
	}
}

// checkBudget checks a budget against the rest of its rule.
func (d *decoder) checkBudget(r ruleDraft, at yamlfile.Pos) {
	if r.Budget == nil {
		return
	}
	if r.Action == approvals.ActionApprove || r.Action == approvals.ActionDeny {
		d.Problem(at, "put the budget on an allow rule before this one", "budget applies only to rules with action: allow")
	}
	if r.Budget.sum == nil || r.path.Text != "" && !r.route.IsSet {
		return
	}
	for _, use := range r.Budget.sum.Vars {
		if known := r.route.Variables(); !slices.Contains(known, use.Name) {
			d.Problem(at, phrase.DidYouMean(use.Name, known), "the path has no variable %q", phrase.Shorten(use.Name))
		}
	}
}
