package api_test

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
)

// These are quick copies of the cases that internal/testtools/sdktest runs with Vault, gh, git and OpenAI's Agents SDK.
func TestE2EOldResultNeverPassesForANewOne(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"UndoingWriteEndsTheJoin":           opensTicketAfterUndo,
		"AWSActionsAreToldApart":            tellsAWSActionsApart,
		"UnrelatedWriteDoesNot":             joinsAfterUnrelatedWrite,
		"WriteThatWasOpenedEarlierCounts":   seesWriteApprovedLater,
		"SecondCallWithoutACardIsAnnounced": warnsWithoutCard,
		"GitPrintsTheAge":                   putsAgeOnSideBand,
		"VaultPrintsTheAge":                 putsAgeInWarnings,
		"RetriesOfADenialOpenNoCard":        keepsDenialForRetries,
		"HostThatGaveUpLearnsTheResult":     servesHostThatGaveUp,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

// processWith starts another process, with a changed configuration.
func (w *holdWorld) processWith(t *testing.T, edit *strings.Replacer, changes ...func(*api.Config)) *frontWorld {
	t.Helper()
	p := w.startProcess(t, parseConfig(t, edit.Replace(w.configText)), changes...)
	p.key = w.a.key
	return p
}

func opensTicketAfterUndo(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, c := range []struct{ method, path, undoMethod, undoPath string }{
		{"POST", "/proxy/api/v1/sys/mounts/pki1", "DELETE", "/proxy/api/v1/sys/mounts/pki1"},
		{"POST", "/proxy/api/repos/acme/api/branch_protections", "DELETE", "/proxy/api/repos/acme/api/branch_protections/rel1"},
		{"POST", "/proxy/api/acme/shop.git/git-receive-pack", "POST", "/proxy/stripe/repos/acme/shop/branches"},
		{"POST", "/proxy/api/issues/1/labels", "PUT", "/proxy/api/issues/1/labels"},
		{"POST", "/proxy/stripe/repos/acme/site/branches", "POST", "/proxy/api/acme/site.git/git-receive-pack"},
		{"PATCH", "/proxy/cluster/deployments/web", "PATCH", "/proxy/cluster/deployments/web/scale"},
		{"DELETE", "/proxy/cluster/configmaps/web", "POST", "/proxy/cluster/configmaps"},
	} {
		id := w.approveLate(t, c.method, c.path, "do")
		w.approveLate(t, c.undoMethod, c.undoPath, "undo")
		r := w.b.send(t, c.method, c.path, "do", "Prefer", "wait=0")
		second := requireOurs(t, r, approvals.Pending)
		require.Regexp(t, "An identical call was already sent .*"+id, string(r.raw), c.path)
		ticket, err := w.a.store.Ticket(t.Context(), db.Ref{ID: second})
		require.NoError(t, err)
		history, err := w.a.store.CallHistory(t.Context(), ticket, "")
		require.NoError(t, err)
		require.Len(t, history.Sent, 1)
		require.Equal(t, id, history.Sent[0].ID, "the card names the earlier ticket")
	}
}

func joinsAfterUnrelatedWrite(t *testing.T, w *holdWorld) {
	t.Helper()
	w.approveLate(t, "DELETE", "/proxy/api/refunds/before", "")
	refund := w.approveLate(t, "POST", "/proxy/api/refunds", "amount=5")
	put := w.approveLate(t, "PUT", "/proxy/api/flags/a", "on")
	w.approveLate(t, "POST", "/proxy/api/refunds/re_1", "note")
	w.approveLate(t, "DELETE", "/proxy/api/flags/ab", "")
	requireOurs(t, w.a.send(t, "DELETE", "/proxy/api/refunds/unapproved", "", "Prefer", "wait=0"), approvals.Pending)
	require.Equal(t, refund, requireTheirs(t, w.b.send(t, "POST", "/proxy/api/refunds", "amount=5", "Prefer", "wait=0")))
	require.Equal(t, put, requireTheirs(t, w.b.send(t, "PUT", "/proxy/api/flags/a", "on", "Prefer", "wait=0")))
}

func tellsAWSActionsApart(t *testing.T, w *holdWorld) {
	t.Helper()
	const path, body = "/proxy/ssm/", `{"Name":"a"}`
	config := strings.NewReplacer("name: aws,", "name: ssm,", " aws, cluster", " ssm, cluster").Replace(w.configText)
	own := &holdWorld{pool: dbtest.Pool(t), upstream: w.upstream} // a worker of w would not know the upstream
	own.a = own.startProcess(t, parseConfig(t, config))
	own.b, own.a.key = own.a, w.a.key
	action := func(name string) []string {
		return []string{"Content-Type", "application/x-amz-json-1.1", "X-Amz-Target", "AmazonSSM." + name, "Prefer", "wait=0"}
	}
	put := own.approveLate(t, "POST", path, body, action("PutParameter")...)
	own.approveLate(t, "POST", path, body, action("GetParameter")...)
	require.Equal(t, put, requireTheirs(t, own.a.send(t, "POST", path, body, action("PutParameter")...)), "a read undoes nothing")

	command := own.approveLate(t, "POST", path, body, action("SendCommand")...)
	own.approveLate(t, "POST", path, `{"Name":"b"}`, action("SendCommand")...)
	require.Equal(t, command, requireTheirs(t, own.a.send(t, "POST", path, body, action("SendCommand")...)), "both only add")

	put = own.approveLate(t, "POST", path, body, action("PutParameter")...)
	own.approveLate(t, "POST", path, body, action("DeleteParameter")...)
	r := own.a.send(t, "POST", path, body, action("PutParameter")...)
	require.NotEqual(t, put, requireOurs(t, r, approvals.Pending))
	require.Regexp(t, "An identical call was already sent .*"+put, string(r.raw))
}

func seesWriteApprovedLater(t *testing.T, w *holdWorld) {
	t.Helper()
	undo := requireOurs(t, w.a.send(t, "DELETE", "/proxy/api/hooks/1", "", "Prefer", "wait=0", "Authorization", "Bearer "+w.a.other), approvals.Pending)
	id := w.approveLate(t, "POST", "/proxy/api/hooks", "url")
	w.b.approve(t, undo, "bo")
	w.b.until(t, undo, approvals.Succeeded)
	w.requireNewTicket(t, id, "POST", "/proxy/api/hooks", "url")
}

func warnsWithoutCard(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/customers"
	id := w.approveLate(t, "POST", path, "name=a")
	w.approveLate(t, "DELETE", path+"/another", "")
	lenient := w.processWith(t, strings.NewReplacer("rules:\n", "rules:\n  - {name: few, match: {path: /customers}, action: allow, budget: {calls: 5, per: 1h}}\n"))
	r := lenient.send(t, "POST", path, "name=a")
	require.Equal(t, http.StatusFailedDependency, r.status)
	require.Equal(t, id, requireOurs(t, r, approvals.Succeeded))
	require.Contains(t, string(r.raw), "A later write may have undone it")
	require.Equal(t, 1, w.sent("/customers"))
	require.NotEqual(t, id, requireTheirs(t, lenient.send(t, "POST", path, "name=a")))
	require.Equal(t, 2, w.sent("/customers"))
}

func putsAgeOnSideBand(t *testing.T, w *holdWorld) {
	t.Helper()
	for name, c := range map[string]struct{ service, before, after string }{
		"push":  {"git-receive-pack", "", "0017\x01000eunpack ok\n00000000"},
		"fetch": {"git-upload-pack", "0008NAK\n0001000dpackfile\n", "0009\x01PACK0000"},
		"plain": {"git-receive-pack", "000eunpack ok\n0000", ""},
	} {
		path := "/age/" + name + ".git/" + c.service
		w.handle(path, func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("Content-Type", "application/x-"+c.service+"-result")
			_, _ = io.WriteString(rw, c.before+c.after)
		})
		w.approveLate(t, "POST", "/proxy/api"+path, "commands")
		body := string(w.b.send(t, "POST", "/proxy/api"+path, "commands").raw)
		if c.after == "" {
			require.Equal(t, c.before, body, "the client did not ask for side bands")
			continue
		}
		line := strings.TrimSuffix(strings.TrimPrefix(body, c.before), c.after)
		require.Regexp(t, fmt.Sprintf("^%04x\x02Countersign: this result was stored \\w+ ago.*\n$", len(line)), line)
	}
}

func putsAgeInWarnings(t *testing.T, w *holdWorld) {
	t.Helper()
	vault := w.processWith(t, strings.NewReplacer("preset: generic, max_response", "preset: generic, error_format: vault, max_response"))
	const version = `"created_time":"then","version":12345678901234567890`
	notice := regexp.MustCompile(`"Countersign: this result was stored [^"]*"`)
	for name, c := range map[string]struct {
		method     string
		status     int
		body, want string
	}{
		"kv1":    {"PUT", http.StatusNoContent, "", `{"data":{"countersign_notice":NOTICE},"warnings":[NOTICE]}`},
		"kv2":    {"PUT", http.StatusOK, `{"data":{` + version + `},"warnings":["old"]}`, `{"data":{"countersign_notice":NOTICE,` + version + `},"warnings":[NOTICE,"old"]}`},
		"secret": {"GET", http.StatusOK, `{"data":{` + version + `},"warnings":null}`, `{"data":{` + version + `},"warnings":[NOTICE]}`},
		"issued": {"PUT", http.StatusOK, `{"data":{"key":"k"}}`, `{"data":{"key":"k"},"warnings":[NOTICE]}`},
		"keyset": {"GET", http.StatusOK, `{"keys": []}`, `{"keys": []}`},
	} {
		w.handle("/vault/"+name, func(rw http.ResponseWriter, _ *http.Request) {
			rw.WriteHeader(c.status)
			_, _ = io.WriteString(rw, c.body)
		})
		w.approveLate(t, c.method, "/proxy/api/vault/"+name, "")
		r := vault.send(t, c.method, "/proxy/api/vault/"+name, "")
		require.Equal(t, http.StatusOK, r.status)
		require.Equal(t, c.want, notice.ReplaceAllString(string(r.raw), "NOTICE"))
	}
}

func keepsDenialForRetries(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/locks/1"
	first := make(chan reply, 1)
	go func() { first <- w.a.send(t, "PUT", path, "lock") }()
	id := w.awaitHeld(t, "/locks/1", 1)
	w.b.decide(t, id, "bo", approvals.Deny)
	require.NotContains(t, string(receive(t, first).raw), "no approver was asked")
	pause := func(d time.Duration) {
		_, err := w.pool.Exec(t.Context(), `UPDATE ticket_joins SET expires_at = expires_at - $2::interval WHERE ticket_id = $1`, id, d)
		require.NoError(t, err)
	}
	for _, p := range []*frontWorld{w.a, w.b, w.a} {
		pause(90 * time.Second)
		r := p.send(t, "PUT", path, "lock", "Prefer", "wait=0")
		require.Equal(t, id, requireOurs(t, r, approvals.Denied))
		require.Contains(t, string(r.raw), "To ask again, wait 2 minutes")
	}
	require.NotEqual(t, id, requireOurs(t, w.a.send(t, "PUT", path, "lock", "Prefer", "wait=0", "Idempotency-Key", "ask-again"), approvals.Pending))
	w.cancel(t, w.tickets(t, "/locks/1")[1])
	pause(2 * time.Minute)
	w.requireNewTicket(t, id, "PUT", path, "lock")
}

func servesHostThatGaveUp(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, late := range []string{"send", "on_repeat"} {
		var waited atomic.Int64
		p := w.processWith(t, strings.NewReplacer("hold: 1m,", "hold: 1m, late_approval: "+late+","), func(c *api.Config) {
			c.Now = func() time.Time { return wallClock().Add(time.Duration(waited.Load())) }
		})
		path := "/agent-refunds-" + late
		refund := func() <-chan toolResult {
			out := make(chan toolResult, 1)
			go func() {
				var result toolResult
				defer func() { out <- result }()
				rpc(t, p, "/mcp", "tools/call", `{"name":"api_request","arguments":{"method":"POST","path":"`+path+`"}}`, &result)
			}()
			return out
		}
		// approve waits for the nth ticket, lets the time pass, and approves.
		approve := func(n int, after time.Duration) string {
			dbtest.Eventually(t, "a ticket", func() bool { return len(w.tickets(t, path)) == n })
			waited.Add(int64(after))
			id := w.tickets(t, path)[n-1]
			w.b.approve(t, id, "bo")
			return id
		}

		first := refund()
		id := approve(1, 6*time.Second)
		require.False(t, (<-first).IsError, "a host that still listens gets its result in one call")
		retry := <-refund()
		require.Equal(t, id, retry.ticket())
		require.True(t, retry.IsError, "one call is never two successes")
		require.Regexp(t, `^The call was NOT made again. An identical call WAS made`, retry.Content[0].Text)
		require.Contains(t, retry.text(), "status 200")
		require.Contains(t, retry.text(), "\ndone\n")
		require.Equal(t, 1, w.sent(path))

		second := refund()
		approve(2, 0)
		require.False(t, (<-second).IsError)
		require.Equal(t, 2, w.sent(path))
	}
}
