// Package amounts orders and totals tickets by the number that their summaries name.
package amounts

import (
	"cmp"
	"maps"
	"math/big"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/text/plural"
)

// maxDigits bounds the text of a number that is added up.
const maxDigits = 64

// amount is the number of one ticket. currency is "" for a plain number.
type amount struct {
	value    *big.Rat
	decimals int
	currency string
}

// amountOf returns a summary's first amount of money, or else its first number. A plain number comes second because it
// may be an id.
func amountOf(t approvals.Ticket) (amount, bool) {
	numbers := t.ShownSummary().Numbers
	if len(numbers) == 0 {
		return amount{}, false
	}
	n := numbers[max(slices.IndexFunc(numbers, func(n approvals.SummaryNumber) bool { return n.Currency != "" }), 0)]
	if len(n.Value) > maxDigits || strings.ContainsAny(n.Value, "eE") {
		return amount{}, false
	}
	value, ok := new(big.Rat).SetString(n.Value)
	_, fraction, _ := strings.Cut(n.Value, ".")
	return amount{value: value, decimals: len(fraction), currency: n.Currency}, ok
}

// Sort puts the largest amounts first, ignoring sign and currency. Tickets without a number come before them, because
// they may be larger still. Equal ones stay in order of submission.
func Sort(tickets []approvals.Ticket) {
	sizes := make(map[string]*big.Rat, len(tickets))
	for _, t := range tickets {
		if a, ok := amountOf(t); ok {
			sizes[t.ID] = a.value.Abs(a.value)
		}
	}
	slices.SortFunc(tickets, func(a, b approvals.Ticket) int {
		x, y := sizes[a.ID], sizes[b.ID]
		switch {
		case x != nil && y != nil:
			return cmp.Or(y.Cmp(x), strings.Compare(a.ID, b.ID))
		case x != nil:
			return 1
		case y != nil:
			return -1
		}
		return strings.Compare(a.ID, b.ID)
	})
}

// Totals returns one total for each currency, such as "1,290.00 EUR", and how many tickets name no money. A plain number
// is not added up, because it may be an id. Negative amounts have a total of their own, so that they cannot hide
// positive ones. The texts are not escaped.
func Totals(tickets []approvals.Ticket) (totals []string, without int) {
	sums := make(map[string]amount)
	for _, t := range tickets {
		a, ok := amountOf(t)
		if !ok || a.currency == "" {
			without++
			continue
		}
		key := a.currency + "\x00"
		if a.value.Sign() < 0 {
			key += "-"
		}
		if sum, ok := sums[key]; ok {
			a.value.Add(a.value, sum.value)
			a.decimals = max(a.decimals, sum.decimals)
		}
		sums[key] = a
	}
	for _, key := range slices.Sorted(maps.Keys(sums)) {
		totals = append(totals, sums[key].String())
	}
	return totals, without
}

func (a amount) String() string {
	return plural.Decimal(a.value.FloatString(a.decimals)) + " " + a.currency
}
