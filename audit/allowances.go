package audit

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"time"

	"countersign/approvals"
)

// An allowance lets calls pass without a decision of their own: a grant or a budget. The service keeps their state in
// rows that no signature covers, and this file compares those rows with the signed events.

// BundleGrant is what the tables say about a ticket's grant. A ticket without a grant or grant terms has no such row.
type BundleGrant struct {
	Ticket string `json:"ticket"`
	// State is the column tickets.grant_state, or null.
	State json.RawMessage `json:"state"`
	// Terms lists decisions.grant_terms for each decision of the ticket, in order.
	Terms json.RawMessage `json:"terms"`
}

// BundleBudgetUse is a row of budget_uses.
type BundleBudgetUse struct {
	Ticket string `json:"ticket"`
	Caller string `json:"caller"`
	Rule   string `json:"rule"`
	// Counts is "sum" or "calls".
	Counts string `json:"counts"`
	// At and ExpiresAt are written by [BundleTime].
	At        string `json:"at"`
	ExpiresAt string `json:"expires_at"`
	// Amount is what the call added, and Total is the budget's running total after it.
	Amount string `json:"amount"`
	Total  string `json:"total"`
	// Commitment is the digest of Amount under the ticket's key. It is "" if the exporter did not have that key.
	Commitment string `json:"commitment,omitempty"`
}

// BeginAllowances marks the bundle as one that holds the rows of grants and budgets, even if there are none.
func (w *BundleWriter) BeginAllowances() { w.written.Allowances = true }

// Grant adds the stored grant of a ticket.
func (w *BundleWriter) Grant(g BundleGrant) error { return w.line(grantsPart, g) }

// BudgetUse adds a row of budget_uses.
func (w *BundleWriter) BudgetUse(u BundleBudgetUse) error { return w.line(budgetsPart, u) }

// allowanceCheck holds the rows until their tickets are replayed. A nil *allowanceCheck checks nothing.
type allowanceCheck struct {
	v *verification
	// grants has a hash of each grant row, and uses each budget row, by ticket. An entry is deleted once it is checked.
	grants  map[string]Hash
	uses    map[string]BundleBudgetUse
	budgets map[budgetKey]*budgetHistory
}

type budgetKey struct{ caller, rule, counts string }

func budgetKeyOf(t approvals.Ticket) budgetKey {
	if t.Plan.Budget.Sum == "" {
		return budgetKey{t.Caller, t.Plan.Budget.Rule, "calls"}
	}
	return budgetKey{t.Caller, t.Plan.Budget.Rule, "sum"}
}

// budgetHistory is the uses of one budget.
type budgetHistory struct {
	uses []budgetUse
	// lastGap is the time of the latest use that has no row, usually because its window has passed.
	lastGap time.Time
}

type budgetUse struct {
	ticket        string
	at            time.Time
	amount, total *big.Rat
	limit         approvals.Budget
	// withdrawn means that the amount is in the running totals, but counts in no window.
	withdrawn bool
}

// newAllowanceCheck reads the rows. It returns nil if the bundle does not hold them, or events are not replayed.
func newAllowanceCheck(v *verification) (*allowanceCheck, error) {
	if v.c.Quick || !v.b.Manifest.Allowances {
		return nil, nil
	}
	c := &allowanceCheck{v: v, grants: make(map[string]Hash), uses: make(map[string]BundleBudgetUse), budgets: make(map[budgetKey]*budgetHistory)}
	err := each(v.b, grantsPart, func(g BundleGrant) error {
		if _, twice := c.grants[g.Ticket]; twice {
			c.edited(g.Ticket, "it has two stored standing approvals")
		}
		c.grants[g.Ticket] = grantHash(g.State, g.Terms)
		return nil
	}, v.unreadable)
	if err != nil {
		return nil, err
	}
	return c, each(v.b, budgetsPart, func(u BundleBudgetUse) error {
		if _, twice := c.uses[u.Ticket]; twice {
			c.edited(u.Ticket, "a budget counted it twice")
		}
		c.uses[u.Ticket] = u
		return nil
	}, v.unreadable)
}

// grantHash hashes a grant and the terms of the decisions, given as JSON or as their types. It returns the zero Hash for
// JSON that has no canonical form.
func grantHash(state, terms any) (h Hash) {
	sum, _ := PlanHash([]any{state, terms})
	copy(h[:], sum)
	return h
}

func (c *allowanceCheck) edited(ticket, format string, args ...any) {
	c.v.found(Finding{Class: ClassTicket, Stream: ticket, Detail: fmt.Sprintf(format, args...)})
}

// ticket checks the rows of a ticket after its last event.
func (c *allowanceCheck) ticket(t *trail) {
	if c == nil {
		return
	}
	grant, hasGrant := c.grants[t.stream]
	use, hasUse := c.uses[t.stream]
	delete(c.grants, t.stream)
	delete(c.uses, t.stream)
	if t.unreplayable || t.badHead { // its events are already reported or acknowledged
		if t.ticket.Plan.Budget != nil {
			c.history(t.ticket).noteGap(t.ticket.CreatedAt)
		}
		return
	}
	c.checkGrant(t.ticket, grant, hasGrant)
	switch b := t.ticket.Plan.Budget; {
	case b == nil && hasUse:
		c.edited(t.stream, "a budget counted it, but its signed plan has none")
	case b == nil:
	case hasUse:
		if problem := c.addUse(t.ticket, use); problem != "" {
			c.edited(t.stream, "the budget of rule %q %s", b.Rule, problem)
			c.history(t.ticket).noteGap(t.ticket.CreatedAt)
		}
	default:
		if t.ticket.CreatedAt.Add(b.Per).After(c.v.b.Manifest.MadeAt) {
			c.edited(t.stream, "the budget of rule %q allowed it, but does not count it", b.Rule)
		}
		c.history(t.ticket).noteGap(t.ticket.CreatedAt)
	}
}

func (c *allowanceCheck) checkGrant(t approvals.Ticket, stored Hash, hasRow bool) {
	terms, needsRow := []*approvals.GrantTerms{}, t.Grant != nil
	for _, d := range t.Decisions {
		terms, needsRow = append(terms, d.Grant), needsRow || d.Grant != nil
	}
	rowDiffers := hasRow && stored != grantHash(t.Grant, terms)
	if needsRow != hasRow || rowDiffers {
		c.edited(t.ID, "its stored standing approval, or the terms that an approver chose, differ from its events")
	}
}

func (c *allowanceCheck) history(t approvals.Ticket) *budgetHistory {
	key := budgetKeyOf(t)
	if c.budgets[key] == nil {
		c.budgets[key] = &budgetHistory{}
	}
	return c.budgets[key]
}

func (h *budgetHistory) noteGap(at time.Time) {
	if at.After(h.lastGap) {
		h.lastGap = at
	}
}

var amountPattern = regexp.MustCompile(`^[0-9]{1,64}(\.[0-9]{1,64})?$`)

// parseAmount returns nil unless text is a plain decimal number that is not negative.
func parseAmount(text string) *big.Rat {
	if !amountPattern.MatchString(text) {
		return nil
	}
	amount, _ := new(big.Rat).SetString(text)
	return amount
}

// addUse adds a row to its budget's history, or says how it differs from the ticket's signed plan.
func (c *allowanceCheck) addUse(t approvals.Ticket, row BundleBudgetUse) (problem string) {
	b := *t.Plan.Budget
	at, err := time.Parse(time.RFC3339Nano, row.At)
	use := budgetUse{ticket: t.ID, at: at, amount: parseAmount(row.Amount), total: parseAmount(row.Total), limit: b, withdrawn: t.Withdrawn()}
	earliest := t.CreatedAt
	if t.Supersedes != "" { // releases up to 0.10.0 counted such a call before they waited for the replaced ticket's lock
		earliest = earliest.Add(-time.Minute)
	}
	switch {
	case budgetKey{row.Caller, row.Rule, row.Counts} != budgetKeyOf(t):
		return "allowed it, but another budget counts it"
	case err != nil || at.Before(earliest) || row.ExpiresAt != BundleTime(at.Add(b.Per)):
		return "counts it at another time than its events say"
	case use.amount == nil || use.total == nil, b.Sum == "" && use.amount.Cmp(big.NewRat(1, 1)) != 0,
		row.Commitment != "" && row.Commitment != b.Commitment:
		return "counts another amount than the ticket's"
	case b.Sum != "" && row.Commitment == "":
		c.v.report.BudgetAmountsUnchecked++
	}
	c.v.report.BudgetUses++
	h := c.history(t)
	h.uses = append(h.uses, use)
	return ""
}

// finish reports the rows that belong to no ticket, and checks the totals of each budget.
func (c *allowanceCheck) finish() {
	if c == nil {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(c.grants)) {
		c.edited(id, "it has a stored standing approval, but no events")
	}
	for _, id := range slices.Sorted(maps.Keys(c.uses)) {
		if !c.v.retained(id) { // a window can be longer than the retention period
			c.edited(id, "a budget counts it, but it has no events")
		}
	}
	histories := slices.DeleteFunc(slices.Collect(maps.Values(c.budgets)), func(h *budgetHistory) bool { return len(h.uses) == 0 })
	slices.SortFunc(histories, func(a, b *budgetHistory) int {
		return rowKey{name: a.uses[0].ticket}.compare(rowKey{name: b.uses[0].ticket})
	})
	for _, h := range histories {
		c.checkTotals(h)
	}
}

// checkTotals checks that each running total adds its amount to the one before, and that no window exceeds its limit.
// After a use that is not in the bundle, a total may be larger.
func (c *allowanceCheck) checkTotals(h *budgetHistory) {
	slices.SortStableFunc(h.uses, func(a, b budgetUse) int { return a.at.Compare(b.at) })
	previous := budgetUse{total: new(big.Rat)}
	sums := []*big.Rat{new(big.Rat)} // sums[i] is the sum of the first i amounts
	for i, use := range h.uses {
		earlierDeleted := i == 0 && c.v.report.Retained > 0
		gapSincePrevious := !h.lastGap.IsZero() && !h.lastGap.Before(previous.at)
		gap := c.v.b.Manifest.Selection != "" || earlierDeleted || gapSincePrevious
		order := use.total.Cmp(new(big.Rat).Add(previous.total, use.amount))
		tooLow, tooHigh := order < 0, order > 0 && !gap
		if tooLow || tooHigh {
			c.edited(use.ticket, "the running total of the budget of rule %q is not the sum of its calls", use.limit.Rule)
		}
		previous = use
		if use.withdrawn {
			sums = append(sums, sums[i])
			continue
		}
		sums = append(sums, new(big.Rat).Add(sums[i], use.amount))
		first, _ := slices.BinarySearchFunc(h.uses[:i], use.at.Add(-use.limit.Per), func(u budgetUse, start time.Time) int {
			if u.at.After(start) {
				return 1
			}
			return -1
		})
		if limit := parseAmount(use.limit.Max); limit == nil || new(big.Rat).Sub(sums[i+1], sums[first]).Cmp(limit) > 0 {
			c.v.found(Finding{Class: ClassInvariant, Stream: use.ticket, Detail: fmt.Sprintf("rule %q allowed it beyond the budget of %s", use.limit.Rule, use.limit)})
		}
	}
}
