package console

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/policy"
)

// inForcePage shows who can call what at this moment.
type inForcePage struct {
	Grants, Runs []grantRow
	Budgets      []budgetRow
	Callers      []policy.Caller
	People       []personRow
	// UsedAt returns the last use of the key with a hash, or zero.
	UsedAt func(hash [32]byte) time.Time
	Now    time.Time
}

// grantRow is a standing approval or a run that can still be used.
type grantRow struct {
	ticketlist.Row
	MayRevoke bool
}

// budgetRow is one caller's use of a budget. Caller is "" if no caller has used it.
type budgetRow struct {
	approvals.Budget
	Caller, Used string
	// Percent is the share that is used, up to 100.
	Percent string
	UsedUp  bool
}

// personRow is a person with what they may do.
type personRow struct {
	approvals.Person
	Shown        string
	Roles        policy.Roles
	Groups, Owns []string
	// Inactive is why the person cannot decide, or "".
	Inactive string
	// Absences are those that have not ended, the configured one first.
	Absences []absenceRow
	// Manager is their manager, or "".
	Manager string
}

// absenceRow is an absence. Entered means that the person entered it in Slack.
type absenceRow struct {
	approvals.Absence
	Begun, Entered bool
}

// inForce shows the open grants and runs, the budgets, the callers and the people.
func (v *visit) inForce() error {
	page := inForcePage{Callers: v.config.Callers, People: v.personRows(), Now: v.now}
	err := concurrently(
		func() (err error) { page.Grants, page.Runs, err = v.grantRows(); return err },
		func() (err error) { page.Budgets, err = v.budgetRows(); return err },
		func() (err error) { page.UsedAt, err = v.store.KeyUses(v.ctx()); return err },
	)
	if err != nil {
		return err
	}
	return v.render(http.StatusOK, "in_force", page)
}

func (v *visit) grantRows() (grants, runs []grantRow, _ error) {
	all, err := v.store.Grants(v.ctx(), "")
	for _, t := range all {
		row := grantRow{ticketlist.NewRow(v.withPreview(t), v.config, v.now, v.store.SetBack()), v.config.MayRevoke(v.name, t)}
		switch {
		case t.Running(v.now):
			runs = append(runs, row)
		case t.Plan.Run == nil && t.Grant.State(v.now) == approvals.GrantActive:
			grants = append(grants, row)
		}
	}
	return grants, runs, err
}

// budgetRows returns a row for each caller that has used a budget in its window, and one for each unused budget.
func (v *visit) budgetRows() (rows []budgetRow, _ error) {
	var plans []approvals.Plan
	for _, r := range v.config.Rules {
		if b := r.Budget; b != nil {
			plans = append(plans, approvals.Plan{Rule: r.Name, Budget: &approvals.Budget{Rule: r.Name, Sum: b.Sum, Max: b.Max, Per: b.Per}})
		}
	}
	byRule := make(map[string][]budgetRow)
	for _, c := range v.config.Callers {
		used, err := v.store.BudgetsUsed(v.ctx(), c.Name, plans)
		if err != nil {
			return nil, err
		}
		for _, p := range plans {
			amount, _ := strconv.ParseFloat(used[p.Rule], 64) // only for the bar
			if most, _ := strconv.ParseFloat(p.Budget.Max, 64); amount > 0 {
				row := budgetRow{*p.Budget, c.Name, used[p.Rule], decimal(min(100*amount/most, 100)), amount >= most}
				byRule[p.Rule] = append(byRule[p.Rule], row)
			}
		}
	}
	for _, p := range plans {
		if rows = append(rows, byRule[p.Rule]...); len(byRule[p.Rule]) == 0 {
			rows = append(rows, budgetRow{Budget: *p.Budget})
		}
	}
	return rows, nil
}

func (v *visit) personRows() (rows []personRow) {
	dir := v.config.Directory()
	groups, owns := byMember(dir.Groups), byMember(dir.Owners)
	operators, auditors := dir.Members(v.config.Operators), dir.Members(v.config.Auditors)
	for name, p := range dir.People {
		row := personRow{
			Person: p, Shown: v.config.DisplayName(name), Roles: policy.Roles{Operator: operators[name], Auditor: auditors[name]},
			Groups: groups[name], Owns: owns[name], Inactive: dir.Inactive[name],
		}
		row.Absences = absenceRows(dir, name, v.now)
		if named := dir.Managers[name]; len(named) == 1 {
			row.Manager = named[0]
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b personRow) int { return cmp.Or(cmp.Compare(a.Shown, b.Shown), cmp.Compare(a.Name, b.Name)) })
	return rows
}

func absenceRows(dir approvals.Directory, person string, now time.Time) (rows []absenceRow) {
	if configured := dir.Away[person]; configured.Until.After(now) {
		rows = append(rows, absenceRow{Absence: configured, Begun: !configured.From.After(now)})
	}
	entered := dir.Entered[person]
	entered.Delegate = dir.Delegates[person]
	if entered.Until.After(now) && entered.Delegate != "" {
		rows = append(rows, absenceRow{Absence: entered, Begun: !entered.From.After(now), Entered: true})
	}
	return rows
}

// byMember inverts a map from names to their members.
func byMember(members map[string][]string) map[string][]string {
	out := make(map[string][]string)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		for _, member := range members[name] {
			out[member] = append(out[member], name)
		}
	}
	return out
}
