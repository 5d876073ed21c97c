package screens

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/browsertest"
)

const (
	longCaller   = "bot-payments-reconciliation-service"
	longUpstream = "payments-processing-europe-west"
	longRule     = "refunds-above-the-limit-of-support"
	longPerson   = "maximiliane.oberhuber-lindqvist"
)

// busyWorld has long names, an upstream that responds as the charge asks, and a receiver that fails until it is up.
type busyWorld struct {
	*formWorld
	receiver  string
	up        atomic.Bool
	delivered atomic.Int64
	submitted int
}

func newBusyWorld(t *testing.T) *busyWorld {
	t.Helper()
	b := &busyWorld{}
	release := make(chan struct{})
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case strings.Contains(string(body), "ch_silent"):
			panic(http.ErrAbortHandler)
		case strings.Contains(string(body), "ch_slow"):
			<-release
		}
		serveRefund(w, body)
	}))
	t.Cleanup(api.Close)
	receiver := httptest.NewServer(http.HandlerFunc(b.receive))
	t.Cleanup(receiver.Close)
	b.receiver = receiver.URL
	const summary = `summary: {title: "Refund {{ money(body.amount, 'EUR') }}", fields: {Charge: body.charge, Customer: body.customer}}`
	b.formWorld = newFormWorld(t,
		"upstreams: [{", fmt.Sprintf("egress: {callbacks: {allow_loopback: true, allow_http: true}}\nauditors: [vera]\nupstreams: [{name: %s, base_url: %q, timeout: 2m}, {", longUpstream, api.URL),
		"callers:\n", fmt.Sprintf("callers:\n  - {name: %s, key_sha256: \"%x\", upstreams: [%s], owners: [eve], callbacks: {origins: [{origin: %q, schedule: [0s, 1h]}], secret: env:CALLBACK_SECRET}}\n",
			longCaller, keyHash(longCaller), longUpstream, receiver.URL),
		"rules:\n", `rules:
  - {name: soon, match: {path: /soon}, expires_in: 1s, stages: *approval, `+summary+`}
  - {name: plain, match: {path: "/organisations/{id}/settings"}, stages: *approval}
  - {name: `+longRule+`, match: {upstream: `+longUpstream+`}, stages: *approval, break_glass: {from: [olga]}, `+summary+`}
`,
		"people:\n", "people:\n  - {name: "+longPerson+", email: mol@example.com}\n"+fmt.Sprintf("  - {name: vera, email: vera@example.com, key_sha256: \"%x\"}\n", keyHash("vera")))
	t.Cleanup(func() { close(release) })
	return b
}

func (b *busyWorld) receive(w http.ResponseWriter, r *http.Request) {
	var event struct {
		Data struct {
			Challenge string `json:"challenge"`
		} `json:"data"`
	}
	_ = json.NewDecoder(r.Body).Decode(&event)
	switch {
	case event.Data.Challenge != "":
		_, _ = io.WriteString(w, event.Data.Challenge)
	case b.up.Load():
		b.delivered.Add(1)
	default:
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = io.WriteString(w, "<h1>KeyError: 'refund_id'</h1>\r\n"+strings.Repeat("in/a/very/long/trace/", 9))
	}
}

// refund submits a refund of a charge, for a person with a long name.
func (b *busyWorld) refund(charge string, more ...any) fields {
	b.submitted++
	body := fields{"charge": charge, "amount": 4900, "customer": fmt.Sprint("cus_", b.submitted)}
	request := refundOf(4900, append([]any{
		"upstream", longUpstream,
		"on_behalf_of", longPerson,
		"justification", fmt.Sprint("Charged twice, see case ", b.submitted),
		"body", body,
	}, more...)...)
	return b.post(keyOf(longCaller), "/v1/tickets", request)
}

func (b *busyWorld) withCallback() fields {
	return b.refund("ch_123", "callback", fields{"url": b.receiver + "/hooks/refunds"})
}

func (b *busyWorld) on(ticket fields, person, verb string, in fields) string {
	id := ticket["id"].(string)
	b.post(keyOf(person), "/v1/tickets/"+id+"/"+verb, in)
	return id
}

// fill makes 40 tickets, and returns one for each status.
func (b *busyWorld) fill() map[string]string {
	decide := func(person, verdict string) string {
		ticket := b.refund("ch_" + verdict)
		return b.on(ticket, person, "decisions", fields{"verdict": verdict, "digest": ticket["digest"], "comment": "The customer was refunded last week."})
	}
	paid := b.refund("ch_doubt")
	b.awaitTicket(b.approve(paid), `"state":"failed"`)
	byStatus := map[string]string{
		"took effect":                   b.on(paid, operator, "resolve", fields{"outcome": "succeeded", "reason": "the bank paid it"}),
		"succeeded":                     b.approve(b.withCallback()),
		"succeeded, response truncated": b.approve(b.refund("ch_long")),
		"failed":                        b.approve(b.refund("ch_refunded")),
		"failed, may have taken effect": b.approve(b.refund("ch_doubt")),
		"outcome unknown":               b.approve(b.refund("ch_silent")),
		"approved":                      b.approve(b.refund("ch_later", "not_before", now().Add(time.Hour).Format(time.RFC3339))),
		"denied":                        decide("bo00", "deny"),
		"expired":                       b.refund("ch_soon", "path", "/soon")["id"].(string),
		"cancelled":                     b.on(b.refund("ch_mistake"), longCaller, "cancel", fields{"reason": "by mistake"}),
		"question open":                 b.on(b.refund("ch_asked"), "bo00", "questions", fields{"question": "Which order is this for?"}),
		"approval needed":               b.refund("ch_1234")["id"].(string),
	}
	decide(operator, "break_glass")
	for b.submitted < 39 {
		switch b.submitted % 3 {
		case 0:
			b.refund("ch_1", "path", "/organisations/"+strings.Repeat("0123456789abcdef", 5)+"/settings")
		case 1:
			b.approve(b.refund("ch_3PqX7vLkdIwHu7ix0aBcDeFgHiJkLmNoPqRsTuVwXyZ"))
		default:
			b.refund(fmt.Sprint("ch_", b.submitted))
		}
	}
	byStatus["sending"] = b.approve(b.refund("ch_slow"))
	require.Equal(b.t, 40, b.ticketCount())
	return byStatus
}

func (b *busyWorld) login(person string, size browsertest.Size) *browsertest.Tab {
	tab := browsertest.Open(b.t, b.w.url+"/console/", size)
	tab.Click(`button[value="` + person + `"]`)
	tab.AwaitNone(".people")
	return tab
}

// layoutFaults marks the body with what is wrong: a page that scrolls sideways, and each word of up to 16 letters that
// does not stay on one line. A longer one may have to break, and so may a call's exact text.
const layoutFaults = `{
	const faults = [], root = document.documentElement;
	if (root.scrollWidth > root.clientWidth) faults.push("the page is " + root.scrollWidth + " pixels wide");
	const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	while (texts.nextNode()) {
		const node = texts.currentNode;
		if (node.parentElement.closest("pre, .tree, .hide, .skip, textarea, svg, .me, .brand")) continue;
		for (const word of node.data.matchAll(/[^\s-]+/g)) {
			if (word[0].length > 16 || !/^[\w.,:]+$/.test(word[0])) continue;
			const range = new Range();
			range.setStart(node, word.index);
			range.setEnd(node, word.index + word[0].length);
			if (new Set([...range.getClientRects()].filter((r) => r.width).map((r) => Math.round(r.top))).size > 1) faults.push("broken: " + word[0]);
		}
	}
	document.body.dataset.faults = faults.join("; ") || "none";
}`

func TestE2EBrowserEveryPageFitsEveryWidth(t *testing.T) {
	t.Parallel()
	b := newBusyWorld(t)
	byStatus := b.fill()
	b.id = byStatus["succeeded"]
	pages := map[string]map[string]string{
		"bo00": {"inbox": "", "decide": "t/" + byStatus["approval needed"], "passkeys": "passkeys", "you": "you", "slack": "slack"},
		"eve":  {"requests": "", "forms": "forms", "form": "forms/refund", "answer": "t/" + byStatus["question open"], "change": "t/" + byStatus["approval needed"] + "/change"},
		operator: {
			"rules": "t/" + byStatus["denied"] + "/rules", "result": "t/" + byStatus["failed"] + "/result", "receipt": "audit/receipt",
			"history": "policies/history", "backtest": "policies/backtest",
		},
	}
	for _, name := range []string{"tickets", "audit", "policies", "in-force", "operations", "figures"} {
		pages[operator][name] = name
	}
	for status, id := range byStatus {
		pages[operator]["ticket-"+strings.ReplaceAll(status, " ", "-")] = "t/" + id
		b.awaitPage(operator, "/console/t/"+id, "UTC "+status)
	}
	b.awaitPage(operator, "/console/t/"+byStatus["succeeded"], "HTTP 500")
	for _, width := range []int{375, 768, 1280} {
		for person, paths := range pages {
			tab := b.login(person, browsertest.Size{Width: width, Height: 1300})
			for name, path := range paths {
				what := fmt.Sprint(name, "-", width)
				tab.Go(b.w.url + "/console/" + path)
				require.NotRegexp(t, "not found|do not have access|Internal error", tab.Await("h1"), what)
				tab.Screenshot(what)
				tab.Run(layoutFaults)
				assert.Equal(t, "none", tab.Attribute("body", "data-faults"), what)
				tab.RequireAccessible(what)
			}
		}
	}
}

func TestE2EBrowserSlackUsesTheConsolesWordsOnShortCards(t *testing.T) {
	t.Parallel()
	b := newBusyWorld(t)
	byStatus := b.fill()
	for _, width := range []int{375, 1280} {
		tab := browsertest.Open(t, b.w.slack.BaseURL()+"/#"+slackID("bo00")+"/"+b.team.channel(0), browsertest.Size{Width: width, Height: 1300})
		heights := map[string]float64{}
		for status, id := range byStatus {
			card := fmt.Sprintf(`//main//article[contains(., %q) and contains(., "Refund 49.00 EUR")]`, approvals.ShortenID(id))
			tab.Await(card, strings.ToUpper(status[:1])+status[1:]+": Refund")
			tab.Run(fmt.Sprintf(`{ const card = document.evaluate(%q, document).iterateNext(); card.scrollIntoView();
				document.body.dataset.height = card.querySelector(".blocks").offsetHeight; }`, card))
			var height float64
			_, err := fmt.Sscan(tab.Attribute("body", "data-height"), &height)
			require.NoError(t, err)
			heights[status] = height
			tab.Screenshot(fmt.Sprint("card-", strings.ReplaceAll(status, " ", "-"), "-", width))
		}
		open := heights["approval needed"]
		for status, height := range heights {
			switch {
			case slices.Contains([]string{"succeeded", "denied", "expired", "cancelled"}, status):
				assert.LessOrEqual(t, height, open/2, "%s at %d pixels", status, width)
			case b.ticket(byStatus[status])["done"] == true: // it has a next step
				assert.LessOrEqual(t, height, open*3/4, "%s at %d pixels", status, width)
			}
		}
		tab.Press(fmt.Sprintf(`//main//article[contains(., %q)]`, approvals.ShortenID(byStatus["approval needed"])), "Approve")
		tab.Await("dialog#confirm", "Charge: ch_1234", "Customer: cus_12", "Requested by "+longCaller+" for "+longPerson)
		tab.Screenshot(fmt.Sprint("dialog-", width))
		messages := browsertest.Open(t, b.w.slack.BaseURL()+"/#"+slackID("eve")+"/"+b.dm(slackID("eve")), browsertest.Size{Width: width, Height: 1300})
		messages.Await("main", "Denied: Refund", "Charge: ch_deny")
		messages.Screenshot(fmt.Sprint("requester-", width))
		for _, person := range []string{"bo00", "eve"} {
			home := browsertest.Open(t, b.w.slack.BaseURL()+"/#"+slackID(person)+"/home", browsertest.Size{Width: width, Height: 1300})
			home.Await("main", "Charge: ch_", "Customer: cus_", longPerson)
			home.Screenshot(fmt.Sprint("home-", person, "-", width))
		}
	}
}

func TestE2EACallbackIsDebuggedOnItsTicketsPage(t *testing.T) {
	t.Parallel()
	b := newBusyWorld(t)
	b.id = b.approve(b.withCallback())
	path := "/console/t/" + b.id
	require.Contains(t, b.awaitPage(operator, "/console/operations", "Refund 49.00 EUR ticket.succeeded"), path+"#callbacks")
	for person, want := range map[string][2]bool{"eve": {true, true}, operator: {true, true}, "vera": {true, false}, "bo00": {}, longPerson: {}} {
		page := b.awaitPage(person, path, "The latest attempt of a callback failed")
		assert.Equal(t, want[0], strings.Contains(page, "&#34;took_effect&#34;: &#34;yes&#34;"), "%s sees the payload", person)
		assert.Equal(t, want[0], strings.Contains(page, "&#34;result&#34;: &#34;[not shown here]"), person)
		assert.NotContains(t, page, "The callback failed", "the timeline repeats no attempt")
		assert.Equal(t, want[1], strings.Contains(page, "KeyError"), "%s sees a response that can quote the result", person)
		assert.Equal(t, want[1], strings.Contains(page, "<button>Send again"), person)
		assert.NotContains(t, page, "<h1>KeyError", person)
	}

	message := regexp.MustCompile(`msg_\w+`).FindString(b.awaitPage(operator, path, "Send again"))
	for person, reads := range map[string]bool{operator: true, "vera": false} {
		status, body := b.send(apiClient, http.MethodGet, "/v1/deliveries/"+message, http.Header{"Authorization": {"Bearer " + keyOf(person)}}, nil)
		require.Equal(t, http.StatusOK, status, body)
		require.Equal(t, reads, strings.Contains(body, "KeyError"), person)
	}
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	fromSlack := &http.Client{Jar: jar, Transport: apiClient.Transport}
	link := fmt.Sprint(b.slash(slackID("eve"), "login").Message.Parts)
	b.postForm(fromSlack, "/console/login/slack", url.Values{"token": regexp.MustCompile(`token=([\w-]+)`).FindStringSubmatch(link)[1:]})
	auditor, _ := b.openPage("vera")
	for name, browser := range map[string]*http.Client{"an owner from Slack": fromSlack, "an auditor": auditor} {
		_, page := b.send(browser, http.MethodGet, path, http.Header{}, nil)
		require.Contains(t, page, "not delivered yet", name)
		require.Equal(t, browser == auditor, strings.Contains(page, "HTTP 500"), name)
		csrf := regexp.MustCompile(`name="csrf" value="([^"]+)"`).FindStringSubmatch(page)[1]
		status, _ := b.postForm(browser, path+"/redeliver", url.Values{"csrf": {csrf}, "message": {message}})
		require.Equal(t, http.StatusForbidden, status, name)
	}

	b.up.Store(true)
	tab := b.login("eve", browsertest.Size{Width: 1280, Height: 1300})
	tab.Go(b.w.url + path)
	require.NotContains(t, tab.Await("#callbacks", "1 attempt"), "HTTP 500", "attempts are folded")
	tab.Click("#callbacks summary")
	tab.Click("#callbacks button")
	tab.Await("#callbacks", "2 attempts")
	tab.Click("#callbacks summary")
	tab.Await("#callbacks", "HTTP 200", "sent again on request", "HTTP 500")
	require.EqualValues(t, 1, b.delivered.Load())
	require.NotContains(t, b.awaitPage(operator, "/console/operations", "Callback receivers"), path+"#callbacks")
}
