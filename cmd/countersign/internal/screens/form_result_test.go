package screens

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/settle"
)

var signedLink = "https://files.example.com/?signature=" + strings.Repeat("s", 2000)

// serveRefund responds to a refund as its charge says.
func serveRefund(w http.ResponseWriter, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Etag", `"only-for-operators"`)
	switch charge := regexp.MustCompile(`ch_\w+`).FindString(string(body)); charge {
	case "ch_refunded":
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = io.WriteString(w, `{"error": {"message": "already refunded <!channel> *twice*"}}`)
	case "ch_doubt":
		w.WriteHeader(http.StatusBadGateway)
		_, _ = io.WriteString(w, `{"error": {"message": "try again"}}`)
	case "ch_dropped":
		panic(http.ErrAbortHandler)
	case "ch_long":
		_, _ = io.WriteString(w, `{"id": "re_81", "lines": "`+strings.Repeat("x", 2<<20)+`"}`)
	case "ch_link":
		_, _ = io.WriteString(w, `{"id": "`+signedLink+`"}`)
	default:
		_, _ = io.WriteString(w, `{"id": "re_81"}`)
	}
}

const (
	successText = `success: "Refunded as {{ response.body.id }}"`
	withResult  = "    result: {" + successText + `, failure: "{{ response.body.error.message }}", download: true}` + "\npeople:\n"
)

// sent has a person ask for a refund, and waits until it has ended after its approval.
func (f *formWorld) sent(user, charge string) string {
	f.id = f.approve(f.ticket(f.askFor(user, charge, "12,50")))
	f.awaitTicket(f.id, `"done":true`)
	return f.id
}

// following waits until the one message that follows a ticket matches a pattern.
func (f *formWorld) following(user, id, pattern string) (found emulator.Message) {
	f.t.Helper()
	f.eventually(func(c *assert.CollectT) {
		all := slices.DeleteFunc(slices.Clone(f.w.slack.Messages(f.w.slack.DM(user))), func(m emulator.Message) bool {
			return !strings.Contains(m.Text, id[len(id)-4:]) || isLine(m)
		})
		require.Len(c, all, 1)
		found = all[0]
		assert.Regexp(c, "(?s)"+pattern, found.Text)
	})
	return found
}

// get requests a page below the current ticket's as a person.
func (f *formWorld) get(person, path string) (int, http.Header, string) {
	browser, _ := f.openPage(person)
	req, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, f.w.url+"/console/t/"+f.id+path, nil)
	require.NoError(f.t, err)
	resp, err := browser.Do(req)
	require.NoError(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(f.t, err)
	return resp.StatusCode, resp.Header, string(body)
}

func TestE2EFormsRequesterGetsTheAnswer(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "people:\n", withResult)
	id := f.askFor(sam, "ch_refunded", "12,50")
	f.following(sam, id, `^Your request: Refund a charge\nCharge: ch_refunded.*Amount: 12.50 EUR.*waits for its approvers: @bo00\.`)
	f.awaitMessage(f.team.channel(0), `Approval needed: Refund a charge.*12.50 EUR.*The requester may get: the whole body.*amount: 1250`, 1)
	f.approve(f.ticket(id))
	failed := f.following(sam, id, `^Failed: .*sent to billing, and failed.*billing says: already refunded <!channel> \*twice\*.*Ask again`)
	require.NotRegexp(t, `http|/refunds|rule|fingerprint| ms|422`, failed.Text)
	f.awaitMessage(f.dm(sam), `^Failed: Refund a charge · tkt_[^\n]+$`, 1)

	f.press(sam, "cs.again")
	require.Equal(t, "12.50", inputsOf(f.top(sam, "Why do you need this?"))["amount"].Value)
	f.fill(sam, "charge", "ch_1")
	id = f.approve(f.ticket(f.confirmed(sam)))
	done := f.following(sam, id, "^Succeeded: .*billing says: Refunded as re_81.*download the response")
	require.Empty(t, done.Buttons)
	require.Contains(t, fmt.Sprint(done.Parts), f.w.url+"/console/t/"+id+"/result")
	f.awaitMessage(f.dm(sam), `^Succeeded: Refund a charge · tkt_`, 1)
	require.Contains(t, fmt.Sprint(f.w.slack.Messages(f.dm(sam))[3].Parts), done.Permalink)
	require.Len(t, f.said(f.dm(sam)), 4)
	require.NotContains(t, fmt.Sprint(f.said(f.team.channel(0))), "re_81")

	doubt := f.following(sam, f.sent(sam, "ch_doubt"), "^Failed, may have taken effect.*Do not ask again")
	require.Empty(t, doubt.Buttons)
	require.NotContains(t, doubt.Text, "try again")
	f.following(sam, f.sent(sam, "ch_long"), `^Succeeded, response truncated.*Refunded as \[not available\]`)

	f.post(keyOf(operator), "/v1/tickets/"+id+"/shred", fields{"reason": "erasure"})
	require.NotRegexp(t, "re_81|ch_1|download", f.following(sam, id, "^Succeeded: Refund a charge.*erased").Text)
}

func TestE2EOnlyTheRequesterReadsAFormsResult(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "people:\n", withResult)
	eve := slackID("eve")
	f.sent(eve, "ch_long")
	for person, want := range map[string]int{"eve": http.StatusOK, operator: http.StatusOK, "bo00": http.StatusForbidden} {
		status, header, body := f.get(person, "/result/download")
		require.Equal(t, want, status, person)
		require.Equal(t, want == http.StatusOK, strings.HasPrefix(body, `{"id": "re_81"`))
		if want == http.StatusOK {
			require.Equal(t, "attachment; filename=refund-"+f.id+"-truncated.json", header.Get("Content-Disposition"))
		}
	}
	f.following(eve, f.sent(eve, "ch_link"), "The answer is cut here")
	f.awaitPage("eve", "/console/t/"+f.id, signedLink)
	f.sent(eve, "ch_1")
	for person, want := range map[string]bool{"eve": true, operator: false, "bo00": false} {
		_, page := f.openPage(person)
		require.Equal(t, want, strings.Contains(page, "Refunded as re_81"), person)
	}
	f.reconfigure(successText, `success: "It is {{ response.body.id }}"`)
	_, page := f.openPage("eve")
	require.NotRegexp(t, "(Refunded as|It is) re_81", page, "neither the old text nor the new one applies")

	f.reconfigure("{name: refund, match", "{name: refund, sensitive: true, match")
	message := f.following(eve, f.sent(eve, "ch_2"), "^Succeeded: .*View or download the response")
	require.NotContains(t, message.Text, "re_81")
	f.awaitMessage(f.team.channel(0), "^✅ Succeeded: Refund a charge\n", 1) // without the charge
}

func TestE2EHiddenValuesOfAFormStayOutOfSlack(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "{name: refund, match", "{name: refund, redact: [body.charge], match")
	eve := slackID("eve")
	f.id = f.askFor(eve, "ch_"+canary, "30")
	opensConsole := func(action, parameter string) {
		button, _ := f.following(eve, f.id, "not shown here.*(Change|Ask again)").Button(action)
		path := "/console/forms/refund?" + parameter + "=" + f.id
		require.Equal(t, f.w.url+path, button.URL)
		f.press(eve, action)
		view := f.top(eve, "opens only in the console")
		require.NotContains(t, fmt.Sprint(view), canary)
		_, err := f.w.slack.CloseView(t.Context(), eve, view.ID)
		require.NoError(t, err)
		browser, _ := f.openPage("eve")
		_, page := f.send(browser, http.MethodGet, path, http.Header{}, nil)
		require.Contains(t, page, "ch_"+canary)
	}
	opensConsole("cs.change", "replaces")
	f.post(keyOf("bo00"), "/v1/tickets/"+f.id+"/decisions", fields{"verdict": "deny", "digest": f.ticket(f.id)["digest"], "comment": "not ours"})
	f.following(eve, f.id, "^Denied: .*not ours")
	opensConsole("cs.again", "again")
	f.awaitMessage(f.team.channel(0), "Denied: Refund a charge", 1)
	require.NotContains(t, fmt.Sprint(f.said(f.dm(eve)), f.said(f.team.channel(0)), f.ticket(f.id)), canary)
}

func TestE2EFormSaysWhyItCannotBeOpenedAgain(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "callers:\n", "callers:\n  - {name: bot-other, key_sha256: \""+strings.Repeat("ab", 32)+"\", upstreams: [billing]}\n")
	eve := slackID("eve")
	open := func(query string) string {
		browser, _ := f.openPage("eve")
		status, page := f.send(browser, http.MethodGet, "/console/forms/refund?"+query+"="+f.id, http.Header{}, nil)
		require.Equal(t, http.StatusConflict, status)
		return page
	}
	f.sent(eve, "ch_doubt")
	require.Contains(t, open("replaces"), "may have taken effect")
	require.Contains(t, open("again"), "may have taken effect")
	settle.Wait(t, f.w.database) // a line can link only to a message that is recorded
	report, code := f.cli("resolve", f.id, "failed", "--reason", "not in the ledger")
	require.Zero(t, code, report)
	request := f.following(eve, f.id, "Ask again")
	f.awaitMessage(f.dm(eve), "· An operator found that the call had no effect", 1)
	messages := f.w.slack.Messages(f.dm(eve))
	require.Contains(t, fmt.Sprint(messages[len(messages)-1].Parts), request.Permalink)
	f.sent(eve, "ch_1")
	require.Contains(t, open("again"), "ended as succeeded")
	f.id = f.askFor(eve, "ch_2", "5")
	f.reconfigure("    caller: bot-office", "    caller: bot-other")
	require.Contains(t, open("replaces"), "has another caller now")
}

func TestE2EEditedFormIsShownAgainInSocketMode(t *testing.T) {
	t.Parallel()
	var options []string
	for n := range 100 {
		options = append(options, fmt.Sprintf("{value: o%d, label: The option with the number %[1]d}", n))
	}
	menu := "options: [" + strings.Join(options, ", ") + "], default: o7"
	f := newFormWorld(t, "signing_secrets: [env:SIGNING_SECRET]", "mode: socket, app_token: env:APP_TOKEN",
		"options: [duplicate, fraud]", menu, "type: boolean", "type: choice, "+menu)
	f.w.slack.SetSocketMode(true)
	dbtest.Eventually(t, "a socket", func() bool { return f.w.slack.Sockets() > 0 })
	f.slash(sam, "new refund")
	before := inputsOf(f.top(sam, "Why do you need this?"))
	f.reconfigure(`due: "{{`, `until: "{{`)
	f.fill(sam, "charge", "ch_1\u200b", "amount", "１２", "reason", "cs:none", "_why", "x")
	after := inputsOf(f.top(sam, "The form has changed"))
	require.NotEqual(t, before["notify"].BlockID, after["notify"].BlockID)
	require.Zero(t, f.ticketCount())

	require.Equal(t, map[string]string{after["amount"].BlockID: "Enter at most 500 EUR."}, f.fill(sam, "amount", "501").Errors)
	f.fill(sam, "amount", "１２")
	f.awaitTicket(f.approve(f.ticket(f.confirmed(sam))), `"state":"succeeded"`)
	require.Equal(t, `{"charge":"ch_1","amount":1200,"notify":"o7"}`+"\n", f.bodies.String())
}

func TestE2EAdviceOnFormsPassesStrict(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	keys := t.TempDir()
	report, code := f.cli("keys", "audit", "--dir", keys)
	require.Zero(t, code, report)
	audit := fmt.Sprintf("audit: {event_key: file:%s/event.key, checkpoint_key: file:%[1]s/checkpoint.key}\n", keys)
	f.writeFile("other.yaml", audit+strings.Replace(f.config, `"{{ fields.charge }}"`, `"${{ fields.charge }}"`, 1))
	path := filepath.Join(filepath.Dir(f.w.path), "other.yaml")
	for _, command := range [][]string{{"serve", "--check"}, {"doctor", "--only", "configuration"}} {
		report, code := f.cli(append(command, "--config", path, "--strict")...)
		require.Zero(t, code, report)
		require.Regexp(t, `warn.*other.yaml:\d+:\d+: the dollar sign`, report)
	}
}
