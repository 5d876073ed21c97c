package screens

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

// recordValue is in every value of a customer's record, other than its ID.
const recordValue = "Quenby"

// personalDataBlock returns the code of the guide's page in a language.
func personalDataBlock(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/personal-data.md")
	require.NoError(t, err)
	return string(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(page)[1])
}

// newRecordsWorld is the example of docs/personal-data.md, with an auditor, an operator and a caller that has callbacks.
func newRecordsWorld(t *testing.T, pairs ...string) *formWorld {
	t.Helper()
	w := &world{steps: map[string]int{}}
	f := &formWorld{incidentWorld: &incidentWorld{history: &history{t: t, w: w, team: &team{}}}}
	w.log = slog.NewTextHandler(&f.lines, &slog.HandlerOptions{Level: slog.LevelDebug})
	crm := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"id": %q, "name": "Ada %s", "address": "3 %[2]s Lane", "phone": "old-%[2]s"}`, filepath.Base(r.URL.Path), recordValue)
	}))
	t.Cleanup(crm.Close)
	workspace := emulator.Workspace{UserGroups: []emulator.UserGroup{{ID: supportGroup, Handle: "support", Members: []string{sam, slackID("kim")}}}}
	members := []string{"U0BOT"}
	for _, name := range []string{"sam", "kim", "max", "bo", "aud", operator} {
		workspace.Users = append(workspace.Users, account(name))
		members = append(members, slackID(name))
	}
	workspace.Channels = []emulator.Channel{{ID: f.team.channel(0), Name: "approvals", Members: members}, {ID: "C0SECURITY", Name: "security", Members: members}}
	w.run(t, workspace, func() {
		example := strings.NewReplacer(append(pairs, "U02", "U0")...).Replace(personalDataBlock(t, "yaml"))
		f.config = example + fmt.Sprintf(`---
server: {public_url: %q}
slack: {bot_token: env:BOT_TOKEN, signing_secrets: [env:SIGNING_SECRET], api_url: %q, team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: %s}
encryption: {keyset: env:KEYSET}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
upstreams: [{name: crm, base_url: %q}]
callers: [{name: bot, key_sha256: "%x", upstreams: [crm], requesters: slack, callbacks: {verification: waived, origins: [%q], secret: env:CALLBACK_SECRET}}]
operators: [%s]
auditors: [aud]
people:
`, w.url, w.slack.APIURL(), f.team.channel(0), crm.URL, keyHash("bot"), w.receiver, operator) + entry(operator) + entry("aud")
		f.writeFile("countersign.yaml", f.config)
	})
	return f
}

func (f *formWorld) askAbout(form, customer string) string {
	f.slash(sam, "new "+form)
	parts := f.top(sam, "Why do you need this?").Parts
	require.Contains(f.t, parts[len(parts)-1].Hint, "This text can never be erased")
	f.fill(sam, "id", customer, "_why", "case 4711")
	return f.confirmed(sam)
}

// pressApprove clicks the first button of a ticket's open card.
func (f *formWorld) pressApprove(person, channel, id string) {
	f.t.Helper()
	f.eventually(func(c *assert.CollectT) {
		all := f.w.slack.Messages(channel)
		at := slices.IndexFunc(all, func(m emulator.Message) bool {
			_, offered := m.Button("cs.approve")
			return offered && strings.Contains(m.Text, id[len(id)-4:]+" · rule") && strings.Contains(m.Text, "@"+person)
		})
		require.GreaterOrEqual(c, at, 0, "%q", f.said(channel))
		_, err := f.w.slack.Click(f.t.Context(), slackID(person), channel, all[at].TS, "cs.approve", true)
		require.NoError(c, err)
	})
}

// approveInFullView approves a ticket whose card offers only Review…, and whose full view must have a text.
func (f *formWorld) approveInFullView(person, id, text string) {
	f.t.Helper()
	f.pressApprove(person, f.team.channel(0), id)
	view := f.top(slackID(person), text)
	f.fillIn(slackID(person), &view, "comment", "checked")
}

// inSlack returns all messages, with their notifications and confirmations.
func (f *formWorld) inSlack() string {
	all, err := json.Marshal(f.w.slack.Snapshot())
	require.NoError(f.t, err)
	return string(all)
}

// superuserURL is the address of the world's database for its administrator.
func (w *world) superuserURL(t *testing.T) string {
	t.Helper()
	super, err := url.Parse(dbtest.ClusterURL(t))
	require.NoError(t, err)
	own, err := url.Parse(w.database)
	require.NoError(t, err)
	super.Path = own.Path
	return super.String()
}

// shell runs a script that can call the built program and psql, which has an auditor's role.
func (f *formWorld) shell(script string) (string, error) {
	dir := filepath.Dir(f.w.path)
	require.NoError(f.t, harness.Build(f.t.Context(), "", filepath.Join(dir, "countersign")))
	f.writeFile("command.yaml", f.config+"audit: {event_key: \"file:"+f.w.keyDir+"/audit-event.key\"}\n")
	const asAuditor = `psql() { PGOPTIONS='-c role=countersign_auditor' command psql "$@"; }`
	cmd := exec.CommandContext(f.t.Context(), "bash", "-c", asAuditor+"\n"+script) //nolint:gosec // the test or the guide wrote it
	cmd.Dir = dir
	cmd.Env = []string{
		"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "DATABASE_URL=" + f.w.database,
		"AUDITOR_URL=" + f.w.superuserURL(f.t), "COUNTERSIGN_CONFIG=command.yaml",
	}
	for name, value := range secrets {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestE2EPersonalDataExampleOfTheGuide(t *testing.T) {
	t.Parallel()
	f := newRecordsWorld(t, "{caller: backoffice, methods: [GET]", "{callers: [backoffice, bot], methods: [GET]")
	approveRead := func(id string) {
		f.pressApprove("max", f.team.channel(0), id)
		f.pressApprove("bo", f.team.channel(0), id)
		f.awaitTicket(id, `"state":"succeeded"`)
	}
	export := f.askAbout("export", "42")
	approveRead(export)
	f.following(sam, export, "View or download the response")
	f.id = export
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	requester := &http.Client{Jar: jar, Transport: apiClient.Transport}
	link := fmt.Sprint(f.slash(sam, "login").Message.Parts)
	f.postForm(requester, "/console/login/slack", url.Values{"token": regexp.MustCompile(`token=([\w-]+)`).FindStringSubmatch(link)[1:]})
	download := "/console/t/" + export + "/result/download"
	status, body := f.send(requester, http.MethodGet, download, http.Header{}, nil)
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, body, recordValue)
	for _, person := range []string{"max", "bo", "aud"} {
		status, _, _ := f.get(person, "/result/download")
		require.Equal(t, http.StatusForbidden, status, person)
	}

	other := f.askAbout("export", "142")
	approveRead(other)
	byProgram := f.post(keyOf("bot"), "/v1/tickets", fields{
		"upstream": "crm", "method": "GET", "path": "/customers/42", "on_behalf_of": "kim@example.com", "callback": fields{"url": f.w.receiver + "/hook"},
	})["id"].(string)
	approveRead(byProgram)
	dbtest.Eventually(t, "the callback", func() bool { _, got, _ := f.w.received("hook"); return len(got) > 0 })

	erase := f.askAbout("erase", "42")
	f.approveInFullView("max", erase, "Ada "+recordValue)
	f.approveInFullView("bo", erase, "Ada "+recordValue)
	f.following(sam, erase, "^Succeeded")
	f.id = erase
	_, page := f.openPage("aud")
	require.Contains(t, page, "This call has a sensitive preview")
	require.NotContains(t, page, recordValue)
	require.NotContains(t, f.inSlack(), recordValue, "before the shredding, too")

	f.writeFile("accesses.sql", personalDataBlock(t, "sql"))
	out, err := f.shell(`psql "$AUDITOR_URL" -Atf accesses.sql | cut -d '|' -f 2,3`)
	require.NoError(t, err, out)
	require.Equal(t, []string{
		"sam|ask", "max|approve", "bo|approve", "sam|result.read",
		"kim|ask", "max|approve", "bo|approve",
		"sam|ask", "max|preview.read", "max|approve", "bo|preview.read", "bo|approve",
	}, strings.Split(regexp.MustCompile(` \(.*\)`).ReplaceAllString(strings.TrimSpace(out), ""), "\n"))

	out, err = f.shell(personalDataBlock(t, "sh"))
	require.NoError(t, err, out)
	require.Equal(t, 3, strings.Count(out, "is destroyed"), out)
	out, err = f.shell(personalDataBlock(t, "sh"))
	require.NoError(t, err, "a second run: %s", out)
	status, _ = f.send(requester, http.MethodGet, download, http.Header{}, nil)
	require.Equal(t, http.StatusGone, status)
	everything := f.inSlack() + f.lines.String() + f.w.callbackBodies.String()
	for _, id := range []string{export, byProgram, erase} {
		f.id = id
		for _, person := range []string{operator, "aud", "bo"} {
			_, page := f.openPage(person)
			for _, path := range append(shownPaths(page), "/result", "/result/download") {
				_, _, body := f.get(person, path)
				page += body
			}
			everything += page
		}
	}
	out, err = f.shell(`countersign audit export --unrecorded --out all.tar && cat all.tar`)
	require.NoError(t, err, out)
	require.NotContains(t, everything+out, recordValue)
	f.id = other
	_, _, body = f.get(operator, "/result/download")
	require.Contains(t, body, recordValue, "customer 142 stays")
}

// shownPaths returns the links of a ticket's page to what its approvers saw.
func shownPaths(page string) []string {
	return regexp.MustCompile(`/shown/\w+`).FindAllString(page, -1)
}

func TestE2ESensitivePreviewIsShownOnlyOnceItsViewIsRecorded(t *testing.T) {
	t.Parallel()
	f := newRecordsWorld(t, `    preview: {`, "    summary: {title: 'Erase {{ preview.name }}'}\n    break_glass: {from: [bo]}\n    preview: {")
	f.id = f.askAbout("erase", "42")
	f.approveInFullView("max", f.id, "Erase Ada "+recordValue)
	f.awaitTicket(f.id, `"approvers":["max"]`)
	reads := func() (n int) {
		require.NoError(t, f.w.pool.QueryRow(t.Context(), `SELECT count(*) FROM service_events WHERE type = 'preview.read'`).Scan(&n))
		return n
	}
	browser, page := f.openPage(operator)
	require.Contains(t, page, recordValue)
	shown := shownPaths(page)[0]
	_, page = f.send(browser, http.MethodGet, "/console/t/"+f.id+shown, http.Header{}, nil)
	require.Contains(t, page, recordValue)
	require.Equal(t, 3, reads())

	var unrecorded string
	for _, path := range []string{"/console/", "/console/tickets", "/console/tickets.csv", "/console/audit"} {
		_, page = f.send(browser, http.MethodGet, path, http.Header{}, nil)
		unrecorded += page
	}
	for _, path := range []string{"/v1/tickets", "/v1/tickets/" + f.id, "/v1/tickets/" + f.id + "/events"} {
		_, page = f.request(operator, http.MethodGet, path, nil, nil)
		unrecorded += page
	}
	for _, person := range []string{"aud", "slack:" + sam} {
		_, _, page = f.get(person, "")
		_, _, copied := f.get(person, shown)
		unrecorded += page + copied
	}
	f.slash(slackID("bo"), "")
	require.NotContains(t, unrecorded+f.inSlack(), recordValue)
	require.Equal(t, 3, reads())

	super, err := pgx.Connect(t.Context(), f.w.superuserURL(t))
	require.NoError(t, err)
	defer func() { _ = super.Close(t.Context()) }()
	_, err = super.Exec(t.Context(), `ALTER TABLE service_events ADD CHECK (type <> 'preview.read') NOT VALID`)
	require.NoError(t, err)
	for _, path := range []string{"", shown} {
		status, page := f.send(browser, http.MethodGet, "/console/t/"+f.id+path, http.Header{}, nil)
		require.GreaterOrEqual(t, status, http.StatusInternalServerError)
		require.NotContains(t, page, recordValue)
	}
	f.pressApprove("bo", f.team.channel(0), f.id)
	dbtest.Eventually(t, "the refusal", func() bool {
		return strings.Contains(f.lines.String(), "record the view of ticket") && len(f.w.slack.Ephemerals(slackID("bo"))) > 1
	})
	require.NotContains(t, f.inSlack(), recordValue)
}
