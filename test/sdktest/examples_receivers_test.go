//go:build examples

package sdktest_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/ports"
)

func TestExampleReceiversKeepAResponseAcrossARestore(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{commandFor(t, "python/receiver.py"), commandFor(t, "typescript/receiver.ts")} {
		e := &example{receiver: ports.Reserve(t)}
		e.env = []string{"PATH=" + os.Getenv("PATH"), "CALLBACK_SECRET=" + exampleSecret}
		_, port, _ := strings.Cut(e.receiver, ":")
		p := e.start(t, append(command, port)...)
		e.awaitListener(t, e.receiver)

		e.sendCallback(t, "ticket.succeeded", "tkt_paid", 10, "yes", "sent")
		e.sendCallback(t, "ticket.outcome_unknown", "tkt_paid", 20, "unknown", "unknown") // after a restore
		e.sendCallback(t, "ticket.resolved", "tkt_paid", 40, "yes", "unknown")
		e.sendCallback(t, "ticket.checked", "tkt_paid", 30, "no", "unknown") // out of order
		e.sendCallback(t, "ticket.checked", "tkt_paid", 50, "no", "unknown")
		e.sendCallback(t, "ticket.denied", "tkt_denied", 10, "no", "not_sent")
		e.sendCallback(t, "ticket.outcome_unknown", "tkt_denied", 20, "unknown", "unknown")

		dbtest.Eventually(t, "the last callback", func() bool { return strings.Contains(p.output(), "ticket.outcome_unknown tkt_denied") })
		require.Equal(t, []string{"ticket.succeeded tkt_paid", "ticket.checked tkt_paid", "ticket.denied tkt_denied", "ticket.outcome_unknown tkt_denied"},
			regexp.MustCompile(`ticket\.\w+ tkt_\w+`).FindAllString(p.output(), -1), command)
	}
}

// sendCallback signs and sends the callback of a ticket that has ended.
func (e *example) sendCallback(t *testing.T, event, ticket string, version int, effect, sendState string) {
	t.Helper()
	body := fmt.Sprintf(`{"type": %q, "data": {"ticket_id": %q, "done": true, "version": %d, "took_effect": %q, "send_state": %q, "result": null}}`,
		event, ticket, version, effect, sendState)
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(exampleSecret, "whsec_"))
	require.NoError(t, err)
	id, now := fmt.Sprint("msg_", ticket, version), strconv.FormatInt(time.Now().Unix(), 10) //nolint:forbidigo // the receiver uses the real clock
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + now + "." + body))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+e.receiver+"/hook", strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Webhook-Id", id)
	req.Header.Set("Webhook-Timestamp", now)
	req.Header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Less(t, res.StatusCode, http.StatusMultipleChoices)
}
