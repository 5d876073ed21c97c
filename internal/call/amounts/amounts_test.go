package amounts_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/amounts"
)

func TestTotalsAndOrder(t *testing.T) {
	t.Parallel()
	ticket := func(id string, numbers ...approvals.SummaryNumber) approvals.Ticket {
		return approvals.Ticket{ID: id, Summary: &approvals.Summary{Numbers: numbers}}
	}
	tickets := []approvals.Ticket{
		ticket("a", approvals.SummaryNumber{Value: "99999999"}, approvals.SummaryNumber{Value: "0.10", Currency: "EUR"}),
		ticket("b", approvals.SummaryNumber{Value: "1000.20", Currency: "EUR"}),
		ticket("c", approvals.SummaryNumber{Value: "-100000.00", Currency: "EUR"}),
		ticket("d", approvals.SummaryNumber{Value: "500", Currency: "JPY"}),
		ticket("e", approvals.SummaryNumber{Label: "Seats", Value: "12"}),
		ticket("f"),
	}
	totals, without := amounts.Totals(tickets)
	require.Equal(t, []string{"1,000.30 EUR", "-100,000.00 EUR", "500 JPY"}, totals)
	require.Equal(t, 2, without, "a plain number may be an id")

	amounts.Sort(tickets)
	order := ""
	for _, x := range tickets {
		order += x.ID
	}
	require.Equal(t, "fcbdea", order)
}
