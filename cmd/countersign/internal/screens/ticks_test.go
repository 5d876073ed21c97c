package screens

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

func TestE2ETicksOnSystemStayWithTheirCalls(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t)
	n.maintenance.Store(true)
	calls, _ := refunds(5)
	n.awaitAll(n.job(calls), `"took_effect":"unknown"`)
	tab := browsertest.Open(t, n.w.url+"/console/operations", browsertest.Size{})
	tab.Click(`button[value="` + operator + `"]`)
	values := func(count, selector string) []string {
		tab.Await("#unknown .count", count)
		tab.AwaitNone(".people")
		tab.Run(`document.body.dataset.values = [...document.querySelectorAll('` + selector + `')].map((box) => box.value).join(" ")`)
		return strings.Fields(tab.Attribute("body", "data-values"))
	}
	resolve := func(id string) {
		n.requireCommand("no effect", "resolve", id, "failed", "--reason", "not in the ledger")
	}
	rows := values("5", `[name="row"]`)
	tab.Click("#row-" + rows[3])

	tab.Click(`.doubts a[href="/console/t/` + rows[0] + `"]`)
	tab.Await("#act", "Did it take effect?")
	resolve(rows[0])
	tab.Run(`history.back()`)
	tab.Await("h1", "System")
	tab.Run(`refresh()`) // the browser may have kept the whole page
	require.Equal(t, rows[3:4], values("4", `[name="row"]:checked`), "after Back")

	resolve(rows[1])
	tab.Run(`location.reload()`)
	require.Equal(t, rows[3:4], values("3", `[name="row"]:checked`), "after a reload")

	resolve(rows[2])
	tab.Run(`refresh()`)
	require.Equal(t, rows[3:4], values("2", `[name="row"]:checked`), "after a live update")
}
