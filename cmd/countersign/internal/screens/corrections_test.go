package screens

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
)

func TestE2EReceiverHearsOfEachChangeOfEffectByDefault(t *testing.T) {
	t.Parallel()
	books := &bookkeeper{newest: map[string]client.CallbackData{}, types: map[string]int{}}
	receiver := httptest.NewServer(books)
	t.Cleanup(receiver.Close)
	n := newPayoutWorld(t, fmt.Sprintf("{verification: waived, origins: [%q], secret: env:CALLBACK_SECRET}", receiver.URL))
	requireTold := func(id string, effect client.Effect, findings int) {
		t.Helper()
		n.eventually(func(c *assert.CollectT) {
			books.mu.Lock()
			defer books.mu.Unlock()
			assert.Equal(c, effect, books.newest[id].TookEffect)
		})
		require.Equal(t, findings, n.count(`SELECT count(*) FROM deliveries WHERE event_type = 'ticket.checked' AND ticket_id = '`+id+`'`))
	}
	find := func(id, outcome string) {
		n.requireCommand("", "resolve", id, outcome, "--correct", "--reason", "by the ledger")
	}
	callback := fields{"callback": fields{"url": receiver.URL}}

	paid := n.pay(refund{Amount: 100, Status: http.StatusOK, Pays: true, Payout: true}, callback)
	requireTold(paid, client.EffectYes, 0)
	find(paid, "succeeded") // a confirmation
	requireTold(paid, client.EffectYes, 0)
	find(paid, "failed")
	requireTold(paid, client.EffectNo, 1)
	find(paid, "failed") // a repeat
	requireTold(paid, client.EffectNo, 1)
	find(paid, "succeeded")
	requireTold(paid, client.EffectYes, 2)

	doubtful := n.pay(refund{Amount: 200, Status: http.StatusBadGateway}, callback)
	requireTold(doubtful, client.EffectUnknown, 0)
	find(doubtful, "failed")
	requireTold(doubtful, client.EffectNo, 1)
}
