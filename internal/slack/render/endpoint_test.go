package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/render"
)

func TestEndpointAlertNamesProblemAndFix(t *testing.T) {
	t.Parallel()
	e := render.EndpointTrouble{ID: "end_1", Caller: "payroll-bot", Origin: "https://hooks.example.com:443", Failures: 7, Since: start}
	text := func(change func(*render.EndpointTrouble)) string {
		x := e
		change(&x)
		m := x.Message()
		require.Contains(t, m.Text, "payroll-bot")
		return m.Text + " " + pretty(t, m.Blocks)
	}
	failing := text(func(*render.EndpointTrouble) {})
	require.Contains(t, failing, "7 attempts in a row")
	require.NotContains(t, failing, "redeliver", "there is nothing to send once more")

	disabled := text(func(x *render.EndpointTrouble) { x.Disabled, x.Why, x.By = true, "it is being <moved>", "dora" })
	require.Contains(t, disabled, "Callbacks are no longer sent")
	require.Contains(t, disabled, "the caller, one of its owners or an operator must run")
	require.Contains(t, disabled, "countersign callbacks enable end_1")
	require.NotContains(t, disabled, "<moved>")

	dead := text(func(x *render.EndpointTrouble) { x.DeadLetter, x.GivenUp = true, "ticket.succeeded of tkt_1" })
	require.Contains(t, dead, "A callback could not be delivered")
	require.Contains(t, dead, "ticket.succeeded of tkt_1")
	require.Contains(t, dead, "countersign redeliver --endpoint end_1 --since 24h")
}
