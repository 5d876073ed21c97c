package render_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/form"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

func TestFormsAndListsMatchTheirGoldenFiles(t *testing.T) {
	t.Parallel()
	sheet := form.Sheet{
		Opening: form.Opening{Form: "refund", Version: "1", ID: "0123456789abcdef"}, Title: "Refund a charge",
		Fields: []form.Field{
			{Name: "charge", Label: "Charge", Type: form.Text, Help: "From the receipt"},
			{Name: "note", Label: "Note", Type: form.Text, Lines: true, Optional: true},
			{Name: "amount", Label: "Amount", Type: form.Money, Currency: "EUR", Decimals: 2, Max: "500"},
			{Name: "reason", Label: "Reason", Type: form.Choice, Options: []string{"duplicate", "fraud"}, Optional: true},
			{Name: "notify", Label: "Notify", Type: form.Boolean},
			{Name: "day", Label: "Day", Type: form.Date},
		},
		Entered: map[string]string{"charge": "ch_42", "reason": "fraud", "day": "2027-01-31"},
	}
	first := refundView(t, `{"n":1}`, nil)
	var rows []render.Row
	for i := range 2 {
		rows = append(rows, render.NewRow(refundView(t, fmt.Sprintf(`{"n":%d}`, i), nil)))
	}
	links := []render.FormLink{{Name: "refund", Title: "Refund a charge"}}
	for name, view := range map[string]render.ModalView{
		"form":         render.FormModal(sheet),
		"form_all":     render.FormsModal(links),
		"form_check":   render.CheckForm("h_0123456789abcdef0123456789abcdef"),
		"list_approve": render.List(first, render.ActionApproveBatch, rows, 3),
		"list_cleared": render.ClearedList(first, render.ActionApproveBatch, rows, 2, "1"),
		"list_deny":    render.List(first, render.ActionDenyBatch, rows, 2),
	} {
		require.NoError(t, render.LintModal(view), name)
		golden(t, name, view)
	}
	for name, m := range map[string]render.Message{
		"listing_forms": render.FormList("Choose a form.", links),
		"batch":         render.Batch{First: first, Tickets: []approvals.Ticket{first.Ticket, first.Ticket}}.Message(),
	} {
		golden(t, name, map[string]any{"text": m.Text, "blocks": m.Blocks})
	}
}

func TestLargeViewNearlyFillsAnAcknowledgement(t *testing.T) {
	t.Parallel()
	view := render.CheckLargeView(fmt.Sprintf("%064d", 1))
	require.NoError(t, render.LintModal(view))
	require.Greater(t, len(render.AckView(view)), 19_300)
	require.True(t, webapi.FitsAck(render.AckView(view)))
}
