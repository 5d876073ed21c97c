package form_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/form"
)

func TestRead(t *testing.T) {
	t.Parallel()
	euros := form.Field{Type: form.Money, Currency: "EUR", Decimals: 2}
	yen, dinars := form.Field{Type: form.Money, Currency: "JPY"}, form.Field{Type: form.Money, Currency: "KWD", Decimals: 3}
	bounded, integer := euros, form.Field{Type: form.Integer}
	bounded.Min, bounded.Max = "-10", "19.99"
	for _, c := range []struct {
		field   form.Field
		entered map[string]any // a string that begins with ! is a part of the mistake
	}{
		{euros, map[string]any{
			"49": 4900, "19.99": 1999, "1,5": 150, "1.000,50": 100050, "1,000.50": 100050, "1 000,50": 100050, "1'000.50": 100050, "1\u202f000": 100000,
			"1,00,000.00": 10000000, "1.000.000": 100000000, " € 5 ": 500, "5 eur": 500, ".5": 50, "0.070": 7, "+3": 300, "92233720368547758.07": 1<<63 - 1,
			"1,000": "!two ways", "1.234": "!as in 1234", "12.500": "!Type 12.5 or 12500", "0.001": "!2 decimal places", "0": "!above zero", "-5": "!above zero", "": "!required", " ": "!required",
			"$5": "!amount in EUR", "1e3": "!amount in EUR", "1,2,3": "!amount in EUR", "1,00.5": "!amount in EUR", "10 00": "!amount in EUR", "€": "!amount in EUR",
			"0x10": "!amount in EUR", "1/2": "!amount in EUR", "92233720368547758.08": "!too large",
		}},
		{bounded, map[string]any{"19.99": 1999, "20": "!at most 19.99 EUR", "0": 0, "−10": -1000, "-10.01": "!at least -10 EUR"}},
		{yen, map[string]any{"1,000": 1000, "¥500": 500, "1.000": "!two ways", "1.5": "!whole number"}},
		{dinars, map[string]any{"1.234": 1234, "1,234": "!two ways", "1,5": 1500}},
		{integer, map[string]any{"007": 7, "-3": -3, "0": 0, "12,000": 12000, "1,5": "!whole number", "abc": "!whole number"}},
		{form.Field{Type: form.Text, Pattern: `ch_\w+|x|xy`}, map[string]any{"ch_1 ": "ch_1", "xy": "xy", "ch_1/../x": "!pattern", "a ch_1": "!pattern", "ch_1\nch_2": "!pattern"}},
		{form.Field{Type: form.Text}, map[string]any{"a\x00": "!cannot be sent", "\xff": "!cannot be sent", strings.Repeat("é", 3001): "!longer"}},
		{form.Field{Type: form.Boolean}, map[string]any{"true": true, "false": false, "": "!required", "maybe": "!options"}},
		{form.Field{Type: form.Choice, Options: []string{"a"}}, map[string]any{"a": "a", "b": "!options"}},
		{yen, map[string]any{"１７０００": 17000, "￥１７，０００": 17000, "١٧٠٠٠": 17000, "१७": 17, "\u202a17\u200b000\u202c": 17000, "2²": "!whole number"}},
		{form.Field{Type: form.Money, Currency: "EUR", Decimals: 2, Unit: form.Major}, map[string]any{"10,1": json.Number("10.10"), "1000000": json.Number("1000000.00")}},
		{form.Field{Type: form.Money, Currency: "EUR", Decimals: 2, Unit: form.Decimal}, map[string]any{"10,1": "10.10"}},
		{form.Field{Type: form.Text, Pattern: `ch_\w+`, Help: "Such as ch_1."}, map[string]any{"\ufeffch_1 \u200b": "ch_1", "1": "!format. Such as ch_1.", "\u200b": "!required"}},
		{form.Field{Type: form.Text, Lines: true, Pattern: ".{1,9}"}, map[string]any{"a\r\nb\rc\n": "a\nb\nc"}},
		{form.Field{Type: form.Text, Lines: true}, map[string]any{" \r\n\u200b  a: 1\r\n  b: 2\n": "  a: 1\n  b: 2", "\ta\n\n\tb": "\ta\n\n\tb", " a\nb": "a\nb", " \n ": "!required"}},
		{form.Field{Type: form.Boolean}, map[string]any{"TRUE": true, "False": false, "yes": true}},
		{form.Field{Type: form.Choice, Options: []string{"a", "b"}, Labels: []string{"b", "Bee"}}, map[string]any{"b": "b", "Bee": "b"}},
		{form.Field{Type: form.Date, Optional: true}, map[string]any{"2028-02-29": "2028-02-29", "2027-02-29": "!date", "": nil}},
	} {
		for entered, want := range c.entered {
			value, text, err := c.field.Read(entered)
			if mistake, ok := strings.CutPrefix(fmt.Sprint(want), "!"); ok {
				require.ErrorContains(t, err, mistake, "%q", entered)
				continue
			}
			require.NoError(t, err, "%q", entered)
			require.EqualValues(t, want, value, "%q", entered)
			again, _, err := c.field.Read(text)
			require.NoError(t, err, "%q", text)
			require.Equal(t, value, again, "the stored text of %q reads the same", entered)
		}
	}
}

func TestAmountIsNotReusedInAnotherCurrency(t *testing.T) {
	t.Parallel()
	fields := []form.Field{{Name: "note", Type: form.Text}, {Name: "amount", Type: form.Money, Currency: "EUR", Decimals: 2}}
	ticket := approvals.Ticket{Call: approvals.Call{FormValues: map[string]string{"note": "now", "amount": "5.00"}}}
	form.Keep(&ticket.Call, form.Record{Values: form.Values(fields, ticket.Call.FormValues)})
	require.Equal(t, map[string]string{"note": "now", "amount": "5.00"}, form.Reusable(ticket, fields))
	fields[1].Currency = "USD"
	require.Equal(t, map[string]string{"note": "now"}, form.Reusable(ticket, fields))
}

func TestRequestIsRepeatableWheneverItHadNoEffect(t *testing.T) {
	t.Parallel()
	restored := &approvals.Problem{Detail: "the call may already have been sent, because the database was restored to an earlier state; withdrawn"}
	no, yes := &approvals.Finding{Outcome: approvals.Failed}, &approvals.Finding{Outcome: approvals.Succeeded}
	for want, tickets := range map[bool][]approvals.Ticket{
		true: {{State: approvals.Cancelled}, {State: approvals.Cancelled, Problem: restored, Finding: no}, {State: approvals.Succeeded, Finding: no}},
		false: {
			{State: approvals.Pending},
			{State: approvals.Cancelled, SupersededBy: "tkt_2"},
			{State: approvals.Cancelled, Problem: restored},
			{State: approvals.Cancelled, Problem: restored, Finding: yes},
		},
	} {
		for i, ticket := range tickets {
			ticket.Plan.RequesterProof = approvals.OwnRequest("ana", "refund")
			require.Equal(t, want, form.Repeatable(ticket), i)
		}
	}
}
