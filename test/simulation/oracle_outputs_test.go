package simulation_test

import (
	"encoding/csv"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/stretchr/testify/require"

	"countersign/client"
)

// checkOutputs checks that every output says of each call what the ledger says. The follower of /v1/events was checked
// when the run ended.
func (o *oracle) checkOutputs() {
	browser, err := o.logIn(o.t.Context(), operator)
	require.NoError(o.t, err)
	outputs := map[string]map[string]client.Effect{
		"the ticket": {}, "the callback": {}, "the console": {},
		"the spreadsheet":  o.readSpreadsheet(browser),
		"audit.records":    o.readRecords(),
		"the card":         o.readCards("card"),
		"the announcement": o.readCards("announcement"),
	}
	o.eachCall(func(i *intent, t ticket) {
		outputs["the ticket"][t.ID] = t.TookEffect
		if t.Callback.URL == "" && i.team.defaultCallback != nil && t.Method != http.MethodGet {
			o.violation("no default callback", i, "%s has no callback", t.ID)
		}
		if t.Callback.URL != "" && !o.actsOn(t.ID).shredded {
			outputs["the callback"][t.ID] = o.receiver.of(t.ID).TookEffect
		}
		if t.Finding != nil || o.seed.dice("console "+i.invoice).percent(20) {
			outputs["the console"][t.ID] = o.readPage(browser, t.ID)
		}
		truth := client.EffectNo
		if o.ledger.tookEffect(t.ID) {
			truth = client.EffectYes
		}
		if o.predatesUpgrade(i) && len(o.ofIntent[i]) > 1 { // the last release sends a bounced payout's key again
			return
		}
		for name, output := range outputs {
			said, has := output[t.ID]
			isComplete := name == "the spreadsheet" || name == "audit.records"
			if !has && !isComplete {
				continue
			}
			o.counts["compared with the ledger: "+name]++
			if said != truth {
				o.violation(name+" is wrong", i, "for %s, it says %q, and the ledger says %q", t.ID, said, truth)
			}
		}
		if len(o.arrivals[t.ID]) > 0 && t.SendState == client.SendStateNotSent {
			o.violation("the ticket is wrong", i, "%s says that it was not sent", t.ID)
		}
	})
	for name := range outputs {
		require.Positive(o.t, o.counts["compared with the ledger: "+name], name)
	}
}

// effectIn reads a status as a person would, such as "Failed, may have taken effect".
func effectIn(status string) client.Effect {
	status = strings.ToLower(strings.TrimLeftFunc(status, func(r rune) bool { return !unicode.IsLetter(r) }))
	endings := []string{"no effect", "failed", "denied", "expired", "cancelled", "superseded"}
	switch {
	case strings.Contains(status, "may have"):
		return client.EffectUnknown
	case strings.HasPrefix(status, "succeeded"), strings.Contains(status, "took effect"):
		return client.EffectYes
	case slices.ContainsFunc(endings, func(ending string) bool { return strings.HasPrefix(status, ending) }):
		return client.EffectNo
	}
	return client.Effect(status)
}

func (o *oracle) readSpreadsheet(browser *http.Client) map[string]client.Effect {
	got, err := o.send(o.t.Context(), browser, http.MethodGet, "/console/tickets.csv", http.Header{}, "")
	require.NoError(o.t, err)
	o.secrets.read(inSpreadsheet, "tickets.csv", got.body)
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(got.body, "\ufeff"))).ReadAll()
	require.NoError(o.t, err)
	id, effect := slices.Index(rows[0], "ticket"), slices.Index(rows[0], "took_effect")
	out := map[string]client.Effect{}
	for _, row := range rows[1:] {
		out[row[id]] = client.Effect(row[effect])
	}
	return out
}

func (o *oracle) readRecords() map[string]client.Effect {
	out := map[string]client.Effect{}
	for _, row := range o.gate.query(`SELECT ticket, took_effect, r::text FROM audit.records r`) {
		out[row[0]] = client.Effect(row[1])
		o.secrets.read(inEvents, "audit.records", row[2])
	}
	return out
}

// readCards reads the heading of each message that one ticket has to itself. Only the card of a ticket's last stage has its
// outcome.
func (o *oracle) readCards(kind string) map[string]client.Effect {
	out := map[string]client.Effect{}
	for _, row := range o.gate.query(`SELECT c.ticket_id, c.posted_to, c.ts FROM cards c JOIN tickets t ON t.id = c.ticket_id
		WHERE c.kind = $1 AND c.ts <> '' AND c.slack_user = '' AND (c.kind <> 'card' OR c.batch = '') ORDER BY c.stage`, kind) {
		status, _, _ := strings.Cut(o.slack.message(row[1], row[2]).Text, ":")
		if !strings.Contains(status, "a later stage has the outcome") {
			out[row[0]] = effectIn(status)
		}
	}
	return out
}

var statusOnPage = regexp.MustCompile(`(?s)</h1>.*?<span class="stamp[^>]*>(.*?)</span>`)

func (o *oracle) readPage(browser *http.Client, id string) client.Effect {
	page, err := o.send(o.t.Context(), browser, http.MethodGet, "/console/t/"+id, http.Header{}, "")
	require.NoError(o.t, err)
	o.secrets.read(inAPI, "the page of "+id, page.body)
	status := statusOnPage.FindStringSubmatch(page.body)
	require.NotNil(o.t, status, page.body)
	return effectIn(status[1])
}
