package screens

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func (f *formWorld) bodyReaders() (people []string) {
	require.NoError(f.t, f.w.pool.QueryRow(f.t.Context(), `SELECT ARRAY(SELECT actor_name FROM service_events WHERE type = 'body.read' ORDER BY at)`).Scan(&people))
	return people
}

func TestE2EPhoneNumberIsChangedWithoutReachingAMessage(t *testing.T) {
	t.Parallel()
	f := newRecordsWorld(t, "rules:\n", "rules:\n  - {name: download, match: {caller: bot, methods: [GET]}, action: allow, sensitive: true}\n")
	f.slash(sam, "new phone")
	f.fill(sam, "id", "42", "phone", "typo-"+recordValue, "_why", "case 4711")
	first := f.confirmed(sam)
	f.following(sam, first, "Your values are sensitive")
	f.press(sam, "cs.change")
	f.fill(sam, "phone", "new-"+recordValue)
	f.id = f.confirmed(sam)
	card := f.card(f.team.channel(0), "body: (sensitive) → (changed)")
	require.Contains(t, card.Text, "The body is sensitive")
	button, _ := card.Button("cs.approve")
	require.Equal(t, "Review…", button.Text)

	f.slash(slackID("max"), "")
	f.slash(sam, "mine")
	_, err := f.w.slack.OpenHome(t.Context(), slackID("max"))
	require.NoError(t, err)
	browser, _ := f.openPage("aud")
	var lists string
	for _, path := range []string{"/console/tickets", "/console/tickets.csv", "/console/audit"} {
		_, page := f.send(browser, http.MethodGet, path, http.Header{}, nil)
		lists += page
	}
	_, listed := f.request(operator, http.MethodGet, "/v1/tickets", nil, nil)
	require.NotContains(t, lists+listed+f.inSlack(), recordValue)

	comparison := `phone: "old-` + recordValue + `" → "new-` + recordValue + `"`
	f.approveInFullView("max", f.id, comparison)
	f.approveInFullView("bo", f.id, comparison)
	f.card(f.dm(sam), "Succeeded")
	f.card(f.team.channel(0), "Succeeded: Change a phone number")
	require.NotContains(t, f.inSlack(), recordValue)

	for _, path := range []string{"/customers/42/export", "/customers/420", "/customers/420/export"} {
		call := fields{"upstream": "crm", "method": "GET", "path": path, "on_behalf_of": "kim@example.com"}
		f.awaitRows(`SELECT FROM tickets WHERE state = 'succeeded' AND id = '` + f.post(keyOf("bot"), "/v1/tickets", call)["id"].(string) + `'`)
	}
	f.writeFile("accesses.sql", personalDataBlock(t, "sql"))
	out, err := f.shell(`psql "$AUDITOR_URL" -Atf accesses.sql | cut -d '|' -f 2,3`)
	require.NoError(t, err, out)
	require.Equal(t, []string{
		"sam|ask", "sam|body.read", "sam|ask", "aud|body.read", "max|preview.read", "max|approve", "bo|preview.read", "bo|approve", "kim|ask",
	}, strings.Split(regexp.MustCompile(` \(.*\)`).ReplaceAllString(strings.TrimSpace(out), ""), "\n"))
	out, err = f.shell(personalDataBlock(t, "sh"))
	require.NoError(t, err, out)
	require.Equal(t, 3, strings.Count(out, "is destroyed"), out)
	_, page := f.openPage("aud")
	require.NotContains(t, page, recordValue)
}

func TestE2ESensitiveBodyIsShownOnlyOnceItsViewIsRecorded(t *testing.T) {
	t.Parallel()
	const rule = `  - name: people
    match: {path: "/people/{id}"}
    sensitive: true
    batch: true
    summary: {title: "Edit {{ vars.id }}"}
    grants: {max_duration: 1h, max_calls: 5, same: body.phone}
    stages: *approval
`
	f := newFormWorld(t, "rules:\n", "rules:\n"+rule)
	channel := f.team.channel(0)
	edit := func(path string, body any) string {
		return f.call("POST", path, "body", body, "on_behalf_of", "eve")["id"].(string)
	}
	f.id = edit("/people/1", fields{"phone": recordValue})
	other := edit("/people/2", fields{"phone": recordValue})
	edit("/people/3", nil)
	for title, want := range map[string]string{"Edit 1": "Review…", "Edit 2": "Review…", "Edit 3": "Approve"} {
		button, _ := f.card(channel, title).Button("cs.approve")
		require.Equal(t, want, button.Text, title)
	}
	f.request("bot-office", http.MethodGet, "/v1/tickets/"+f.id, nil, nil)
	require.Empty(t, f.bodyReaders())

	f.approveInFullView("bo00", other, recordValue)
	f.card(f.dm(slackID("eve")), "Succeeded")
	var shown fields
	_, body := f.request(operator, http.MethodGet, "/v1/tickets/"+f.id, nil, &shown)
	require.Contains(t, body, recordValue)
	browser, page := f.openPage("eve")
	require.Contains(t, page, recordValue)
	_, page = f.send(browser, http.MethodGet, "/console/t/"+f.id+"/change", http.Header{}, nil)
	require.Contains(t, page, recordValue)
	require.Equal(t, []string{"bo00", operator, "eve", "eve"}, f.bodyReaders())

	f.post(keyOf("bo00"), "/v1/tickets/"+f.id+"/decisions", fields{
		"verdict": "approve", "digest": shown["digest"], "stage": 1, "grant": fields{"duration_seconds": 3600, "calls": 5},
	})
	f.card(channel, "phone is as in the approved call")
	edit("/people/4", fields{"phone": recordValue})
	f.card(channel, "Similar call 1 of 5")

	super, err := pgx.Connect(t.Context(), f.w.superuserURL(t))
	require.NoError(t, err)
	defer func() { _ = super.Close(t.Context()) }()
	_, err = super.Exec(t.Context(), `ALTER TABLE service_events ADD CHECK (type <> 'body.read') NOT VALID`)
	require.NoError(t, err)
	status, page := f.send(browser, http.MethodGet, "/console/t/"+f.id, http.Header{}, nil)
	require.GreaterOrEqual(t, status, http.StatusInternalServerError)
	status, body = f.request(operator, http.MethodGet, "/v1/tickets/"+f.id, nil, nil)
	require.GreaterOrEqual(t, status, http.StatusInternalServerError)
	require.NotContains(t, page+body+f.inSlack(), recordValue)
}
