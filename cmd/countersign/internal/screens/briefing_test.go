package screens

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/call/briefing"
	"countersign/slack/emulator"
)

// briefingCase gives a ticket an item of one kind.
type briefingCase struct {
	// name is in its rules and paths. want must be on every screen.
	name, want string
	// rule has more fields of its rule, and stage replaces its stage's need. before is a rule ahead of it.
	rule, stage, before string
	// caller and call override those of its ticket.
	caller string
	call   fields
	// open replaces the submit of the ticket. then runs once its approvers are asked.
	open func(p *played) string
	then func(p *played)
	// without names the ways that such a ticket does not have.
	without string
}

// played is a case with its ticket, which either has a card or is in a list.
type played struct {
	*briefingWorld
	c           briefingCase
	path, id    string
	undo        func()
	openedSoFar []string
}

// same submits the case's call again. more overrides its fields.
func (p *played) same(caller string, more fields) string {
	request := fields{"upstream": "billing", "method": "POST", "path": p.path, "body": fields{"amount": 12.5}}
	maps.Copy(request, p.c.call)
	maps.Copy(request, more)
	id := p.open(cmp.Or(caller, p.c.caller, "bot00"), request)
	p.openedSoFar = append(p.openedSoFar, id)
	return id
}

// quorum has two colleagues approve a ticket, and waits until it is in a state.
func (p *played) quorum(id, state string) {
	p.decide("chen00", id, "approve", nil)
	p.decide("dev00", id, "approve", nil)
	p.awaitTicket(id, `"state":"`+state+`"`)
}

func (p *played) ask() {
	p.post(keyOf("chen00"), "/v1/tickets/"+p.id+"/questions", fields{"question": "Is this the second refund?"})
}

func (p *played) answer() {
	p.ask()
	p.post(keyOf("bot00"), "/v1/tickets/"+p.id+"/answers", fields{"answer": "do NOT approve"})
}

// damage runs a statement as the superuser, and has the ticket's cards drawn again. repair runs when the case has ended.
func (p *played) damage(statement, repair string) {
	run := func(sql string) {
		conn, err := pgx.Connect(p.t.Context(), p.w.superuserURL(p.t))
		require.NoError(p.t, err)
		defer func() { _ = conn.Close(p.t.Context()) }()
		_, err = conn.Exec(p.t.Context(), sql)
		require.NoError(p.t, err)
	}
	run(statement)
	p.undo = func() { run(repair) }
	p.await(ways[len(ways)-1], p.id, p.c.want)
	require.NoError(p.t, dbtest.Store(p.t, p.w.pool, &dbtest.Outbox{}).RefreshCards(p.t.Context(), []string{p.id}))
}

func (p *played) restore() {
	p.damage(`INSERT INTO audit_status (part, held_since) VALUES ('signer', clock_timestamp()) ON CONFLICT (part) DO UPDATE SET held_since = clock_timestamp()`, `SELECT`)
}

func (p *played) deactivate(person string, deleted bool) {
	p.w.slack.UpdateUser(slackID(person), func(u *emulator.User) { u.Deleted = deleted })
}

// reactivate waits until the ticket has lost a phrase, because the service hears of the change a moment later.
func (p *played) reactivate(person, phrase string) {
	p.deactivate(person, false)
	p.eventually(func(c *assert.CollectT) {
		_, body := p.request(operator, http.MethodGet, "/v1/tickets/"+p.id, nil, nil)
		assert.NotContains(c, body, phrase)
	})
}

func inAnHour() string { return now().Add(time.Hour).UTC().Format(time.RFC3339) }

var briefingCases = map[briefing.Kind]briefingCase{
	briefing.Overwrites: {name: "overwrites", want: "may overwrite a newer one", call: fields{"method": "PUT"}, then: func(p *played) {
		p.quorum(p.same("bot01", fields{"path": strings.Replace(p.path, "@", "%40", 1), "body": fields{"amount": 1}}), "succeeded")
	}},
	briefing.Restored: {name: "restored", want: "This call may already have been sent", then: (*played).restore},
	briefing.RestoredRepeat: {name: "restored-repeat", want: "The same call may already have been sent", then: func(p *played) {
		p.same("", nil)
		p.restore()
	}},
	briefing.Sent: {name: "doubt", want: "failed, but may have taken effect", then: func(p *played) { p.quorum(p.same("", nil), "failed") }},
	briefing.DeniedByRule: {
		name: "refused", want: "A rule denied the same call", before: `{name: bar, match: {path: "/refused/{rest...}", when: "on_behalf_of == 'fay00'"}, action: deny}`,
		open: func(p *played) string {
			p.same("", fields{"on_behalf_of": "fay00"})
			return p.same("", nil)
		},
	},
	briefing.Collides: {
		name: "collides", want: "The same payout took effect on another ticket",
		before: `{name: once, match: {upstream: billing, path: "/collides/{rest...}"}, continue: true, unique: {kind: payout, by: [path], for: 1d}}`,
		open: func(p *played) string {
			first := p.same("bot01", fields{"body": fields{"amount": 1}})
			p.quorum(first, "succeeded")
			p.requireCommand("", "resolve", first, "failed", "--correct", "--reason", "it bounced")
			return p.same("", nil)
		},
		then: func(p *played) {
			p.requireCommand("", "resolve", p.openedSoFar[len(p.openedSoFar)-2], "succeeded", "--correct", "--reason", "it did not")
		},
	},
	briefing.PossibleCopy: {
		name: "similar", want: `(?s)Possible copy of:.*a similar bill · \W?took effect`, call: fields{"body": fields{"amount": "007"}},
		before: `{name: similar, match: {upstream: billing, path: "/similar/{rest...}"}, continue: true, unique: {kind: bill, by: [path, body.amount], for: 1d}}`,
		then:   func(p *played) { p.quorum(p.same("bot01", fields{"body": fields{"amount": 7}}), "succeeded") },
	},
	briefing.DeniedCopy: {
		name: "rejected", want: `a similar order · \W?denied\W? by .*: “as agreed” · \W?tkt_`, call: fields{"body": fields{"amount": "A-1"}},
		before: `{name: rejected, match: {upstream: billing, path: "/rejected/{rest...}"}, continue: true, unique: {kind: order, by: [path, body.amount], for: 1d}}`,
		then:   func(p *played) { p.decide("chen00", p.same("", fields{"body": fields{"amount": "a1"}}), "deny", nil) },
	},
	briefing.Bounced: {
		name: "bounced", want: `(?s)This call may replace:.*the same wage · \W?bounced\W?: “account closed”`,
		before: `{name: bounced, match: {upstream: billing, path: "/bounced/{rest...}"}, continue: true, unique: {kind: wage, by: [path], for: 1d}}`,
		open: func(p *played) string {
			first := p.same("", fields{"body": fields{"amount": 1}})
			p.quorum(first, "succeeded")
			p.requireCommand("", "resolve", first, "failed", "--correct", "--reason", "account closed")
			return p.same("", nil)
		},
	},
	briefing.Uncompared: {name: "uncompared", want: "A hidden value prevents the comparison", rule: "redact: [body.amount]", open: func(p *played) string {
		p.same("bot01", nil)
		return p.same("", nil)
	}},
	briefing.TookEffect: {name: "sent", want: "The same call already took effect", then: func(p *played) {
		for range 4 { // more than are updated at every change
			p.same("", nil)
		}
		p.quorum(p.same("", nil), "succeeded")
	}},
	briefing.Approved: {name: "approved", want: "It was already approved", then: func(p *played) {
		p.quorum(p.same("", fields{"not_before": inAnHour()}), "approved")
	}},
	briefing.Denied: {name: "denied", want: "The same call was denied by chen00", then: func(p *played) {
		p.decide("chen00", p.same("", nil), "deny", nil)
	}},
	briefing.Waiting: {name: "waiting", want: "still waiting on 1 other ticket", then: func(p *played) { p.same("", nil) }},
	briefing.Failed: {name: "failed", want: "The same call had no effect", then: func(p *played) {
		p.quorum(p.same("", nil), "failed")
	}},
	briefing.DuplicateSent: {name: "duplicate-sent", want: briefing.DuplicateSentLine, then: func(p *played) {
		p.same("", nil) // the caller's own ticket must not hide the other
		p.quorum(p.same("bot01", fields{"body": rawJSON(`{"amount":12.50}`)}), "succeeded")
	}},
	briefing.DuplicateWaits: {name: "duplicate-waits", want: briefing.DuplicateWaitsLine, then: func(p *played) { p.same("bot01", nil) }},
	briefing.Unchecked: {name: "unchecked", want: "could not check other tickets", then: func(p *played) {
		p.same("bot01", nil)
		p.damage(`ALTER TABLE ticket_joins RENAME by_key TO broken`, `ALTER TABLE ticket_joins RENAME broken TO by_key`)
	}},
	briefing.OtherWrite: {name: "other-write", want: "1 different call is waiting", call: fields{"method": "PUT"}, open: func(p *played) string {
		p.same("", fields{"body": fields{"amount": 1}})
		return p.same("", nil)
	}},
	briefing.Credential: {name: "credential", want: "vault rejected Countersign's credential", call: fields{"upstream": "vault"}, then: func(p *played) {
		for n := range 4 {
			id := p.same("", fields{"body": fields{"amount": n}})
			p.decide("chen00", id, "approve", nil)
			p.decide("dev00", id, "approve", nil)
		}
	}},
	briefing.Leaver: {name: "leaver", want: "The requester is inactive", call: fields{"on_behalf_of": "fay00"}, then: func(p *played) {
		p.deactivate("fay00", true)
		p.awaitTicket(p.id, p.c.want)
		p.undo = func() { p.reactivate("fay00", p.c.want) }
	}},
	briefing.Ownerless: {name: "ownerless", want: "All owners of this caller are inactive", caller: "bot02", then: func(p *played) { p.deactivate("gus00", true) }},
	briefing.Unattended: {
		name: "unattended", want: "not at work before its deadline", rule: "expires_in: 2h", stage: "{from: [weekly], approvals: 2}",
		without: "the direct message",
	},
	briefing.Stalled: {name: "stalled", want: "Too few eligible approvers remain", stage: "{from: [bo00, eli00], approvals: 2}", then: func(p *played) {
		p.deactivate("eli00", true)
		p.undo = func() { p.reactivate("eli00", `"stalled":{`) }
	}},
	briefing.NewRules: {name: "new-rules", want: "The rules have changed", stage: "{from: [bo00, chen00, dev00, jo00], approvals: 1}", then: func(p *played) {
		p.reconfigure("jo00], approvals: 1", "jo00], approvals: 3")
		p.undo = func() { p.reconfigure("jo00], approvals: 3", "jo00], approvals: 1") }
	}},
	briefing.Budget: {
		name: "budget", want: "would exceed a budget", before: `{name: small, match: {path: "/budget/{rest...}"}, action: allow, budget: {sum: body.amount, max: 5, per: 1h}}`,
		call: fields{"body": fields{"amount": 100}},
	},
	briefing.PreviewFailed: {name: "preview-failed", want: "The preview failed", rule: "preview: {path: /failed, full_view_only: false}", without: "list"},
	briefing.SummaryFailed: {name: "summary", want: "The summary could not be shown", rule: `summary: {title: "{{ body.absent }}"}`},
	briefing.Whitespace:    {name: "whitespace", want: "long run of whitespace", call: fields{"justification": "a" + strings.Repeat("\n", 6) + "b"}},
	briefing.SharedName:    {name: "shared-name", want: "in both the query and the body", call: fields{"query": fields{"amount": "1"}}},
	briefing.Hidden:        {name: "hidden", want: `Hidden as secrets:\W+api_key`, call: fields{"body": fields{"api_key": "hunter22"}}},
	briefing.Opaque: {
		name: "opaque", want: "cannot show all of this body", without: "list, standing approval",
		call: fields{"body": nil, "body_base64": "azhzAAoA", "headers": fields{"Content-Type": "application/vnd.kubernetes.protobuf"}},
	},
	briefing.Disclosure: {name: "disclosure", want: `requester may get\W+the whole body`, without: "standing approval", open: func(p *played) string {
		user := slackID("ana00")
		p.slash(user, "new "+strings.Split(p.path, "/")[2])
		p.fill(user, "level", "50", "_why", "for the audit")
		id := p.confirmed(user)
		p.openedSoFar = append(p.openedSoFar, id)
		require.Contains(p.t, fmt.Sprint(p.ticket(id)["summary"]), "Owner (50)")
		return id
	}},
	briefing.Preview: {
		name: "preview", want: `"Ada" → "Bo"|has a preview.*/t/tkt_`, rule: "preview: {path: /object, full_view_only: false}", without: "list",
		call: fields{"method": "PUT", "body": fields{"name": "Bo"}},
	},
	briefing.Changes: {name: "changes", want: `amount: 12 → 12\.5`, open: func(p *played) string {
		return p.same("", fields{"supersedes": p.same("", fields{"body": fields{"amount": 12}})})
	}},
	briefing.AddedRules: {
		name: "added", want: "More than one rule applies", without: "list, standing approval, break glass",
		before: `{name: extra, match: {path: "/added/{rest...}"}, continue: true, stages: [{name: extra, need: [{from: [fay00], approvals: 1}]}]}`,
	},
	briefing.Decision: {name: "decision", want: `chen00 approved:\W+as agreed`, then: func(p *played) {
		var more fields
		if strings.Contains(p.path, "card") {
			more = fields{"grant": fields{"duration_seconds": 600, "calls": 5}}
		}
		p.decide("chen00", p.id, "approve", more)
	}},
	briefing.Question: {name: "question", want: `chen00 asks:\W+Is this the second refund`, then: (*played).ask},
	briefing.Asked:    {name: "asked", want: `chen00 asked:\W+Is this the second refund`, then: (*played).answer},
	briefing.Answer:   {name: "answer", want: "do NOT approve", then: (*played).answer},
}

const approvers = "{from: [bo00, chen00, dev00, eli00], approvals: 2}"

// rulesFor returns two rules for the paths below a name: one with cards, and one with lists.
func rulesFor(name, more, need string) (text string) {
	for kind, fields := range map[string]string{"card": "grants: {max_duration: 1h, max_calls: 5, same: [path]}, break_glass: {from: [bo00]}", "list": "batch: true"} {
		text += fmt.Sprintf(`  - {name: %s-%s, match: {path: "/%[1]s/%[2]s/{rest...}"}, %s, stages: [{name: peer, need: [%s], notify: {direct: true}}], %s}`+"\n",
			name, kind, fields, need, more)
	}
	return text
}

func briefingConfiguration() string {
	day := strings.ToLower(now().UTC().AddDate(0, 0, 3).Format("Mon"))
	text := `groups: [{name: weekly, members: [bo00, chen00], hours: {timezone: UTC, days: [` + day + `], from: "09:00", to: "10:00"}}]` + "\nforms:\n"
	for _, kind := range []string{"card", "list"} {
		text += fmt.Sprintf(`  - {name: %s, title: Grant a role, for: [ana00], caller: bot00, result: {download: true},
     fields: [{name: level, label: Level, type: choice, options: [{value: 50, label: Owner}, {value: 10, label: Guest}]}],
     call: {upstream: billing, method: POST, path: /disclosure/%[1]s/role, body: {level: "{{ int(fields.level) }}"}}}`+"\n", kind)
	}
	text += "rules:\n"
	for _, c := range briefingCases {
		if c.before != "" {
			text += "  - " + c.before + "\n"
		}
		text += rulesFor(c.name, c.rule, cmp.Or(c.stage, approvers))
	}
	return text
}

// TestE2EEveryWayToApproveHasEveryKindOfItem also checks each grave kind on a screen that is older than the warning.
func TestE2EEveryWayToApproveHasEveryKindOfItem(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, briefingConfiguration())
	var kinds []briefing.Kind
	for kind := range briefing.Kinds {
		require.Contains(t, briefingCases, kind, "a new kind of item needs a case")
		kinds = append(kinds, kind)
	}
	kinds = append(slices.DeleteFunc(kinds, isRestored), briefing.Restored, briefing.RestoredRepeat) // a restore cannot be undone
	for _, kind := range kinds {
		c := briefingCases[kind]
		for _, list := range []bool{false, true} {
			if list && strings.Contains(c.without, "list") {
				continue
			}
			t.Log(c.name, "in a list:", list)
			b.play(kind, c, list)
		}
	}
}

// play gives a ticket an item, and looks for it in each way that has a list, or in each other way.
func (b *briefingWorld) play(kind briefing.Kind, c briefingCase, list bool) {
	p := &played{briefingWorld: b, c: c, path: "/" + c.name + map[bool]string{false: "/card/a@b", true: "/list/a@b"}[list], undo: func() {}}
	own := slices.DeleteFunc(slices.Clone(ways), func(w way) bool {
		return w.list != list || slices.ContainsFunc(strings.Split(c.without, ", "), func(name string) bool { return name != "" && strings.Contains(w.name, name) })
	})
	if list {
		p.same("", fields{"path": p.path + "/other", "body": fields{"amount": 99}})
	}
	if c.open != nil {
		p.id = c.open(p)
	} else {
		p.id = p.same("", nil)
	}
	old := make(map[string]drawn)
	for _, w := range own {
		old[w.name] = b.await(w, p.id, map[bool]string{true: "2 calls|3 calls"}[list])
	}
	if c.then != nil {
		c.then(p)
	}
	arrivesLater := kind != briefing.Opaque
	if kind.Grave() && arrivesLater { // only these screens outlive the others' dialogs
		for _, name := range []string{"the channel's card", "the console's page", "the command line", "Slack's list", "the console's list"} {
			if s, has := old[name]; has && (!list || !isRestored(kind)) {
				next := s.approve()
				require.Empty(b.t, b.ticket(p.id)["decisions"], name)
				require.NotContains(b.t, fmt.Sprint(b.eventTypes(p.id)), "refused", name)
				if name != "the channel's card" { // whose trigger may have expired
					require.Regexp(b.t, c.want, next, name)
				}
			}
		}
	}
	if list && kind.Grave() && kind != briefing.Unchecked { // the old lists have approved the other row
		p.same("", fields{"path": p.path + "/third"})
	}
	for _, w := range own {
		b.await(w, p.id, c.want)
	}
	p.undo()
	for _, id := range p.openedSoFar {
		b.try(keyOf(fmt.Sprint(b.ticket(id)["caller"])), "/v1/tickets/"+id+"/cancel", fields{"reason": "the case has ended"})
	}
}

// isRestored reports whether a kind comes from a restore. That changes each row, so an old list is refused as for any change.
func isRestored(kind briefing.Kind) bool {
	return kind == briefing.Restored || kind == briefing.RestoredRepeat
}

func (b *briefingWorld) column(sql string, args ...any) []string {
	rows, _ := b.w.pool.Query(b.t.Context(), sql, args...)
	values, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b.t, err)
	return values
}

func (b *briefingWorld) eventTypes(id string) []string {
	return b.column(`SELECT type FROM audit_events WHERE ticket_id = $1`, id)
}

func TestE2EDialogThatLackedAWarningIsReplacedAndThenCounts(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "rules:\n"+rulesFor("pay", "", approvers))
	for n, w := range ways[:5] {
		p := &played{briefingWorld: b, path: fmt.Sprint("/pay/card/", n)}
		id, other := p.same("", nil), p.same("", nil)
		b.decide("chen00", other, "approve", nil)
		old := b.await(w, id, "")
		b.decide("dev00", other, "approve", nil)
		fresh := old.approve()
		require.Regexp(t, `^Your approval was not counted[^\n]*\n[^\n]*The same call`, fresh, "the warnings come first in %s", w.name)
		require.NotContains(t, fresh, "Nothing has been sent")
		require.Empty(t, b.ticket(id)["decisions"])
		require.Empty(t, b.submitTop("bo00", map[string]map[string]string{}), w.name)
		require.Len(t, b.ticket(id)["decisions"], 1, w.name)
		require.NotContains(t, fmt.Sprint(b.eventTypes(id)), "refused")
	}
}

func TestE2EReviewOnTheHomeTabAsksAndDenies(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "rules:\n"+rulesFor("pay", "", approvers))
	id := (&played{briefingWorld: b, path: "/pay/card/1"}).same("", nil)
	user := slackID("bo00")
	for _, step := range [][3]string{{"cs.ask", "question", "needs_info"}, {"cs.deny", "reason", "denied"}} {
		b.closeDialogs("bo00")
		var review *emulator.View
		b.eventually(func(c *assert.CollectT) {
			_, err := b.w.slack.OpenHome(t.Context(), user)
			require.NoError(c, err)
			home, _ := b.w.slack.PublishedHome(user)
			seen, err := b.w.slack.Do(t.Context(), emulator.Action{User: user, ViewID: home.ID, ActionID: "cs.view"})
			require.NoError(c, err)
			review = seen.OpenedView
			require.NotNil(c, review)
		})
		seen, err := b.w.slack.Do(t.Context(), emulator.Action{User: user, ViewID: review.ID, ActionID: step[0]})
		require.NoError(t, err)
		_, err = b.w.slack.SubmitView(t.Context(), user, seen.OpenedView.ID, map[string]map[string]string{step[1]: {"v": "Why twice?"}})
		require.NoError(t, err)
		require.Equal(t, step[2], b.ticket(id)["state"])
		require.Contains(t, b.topText("bo00"), "Done: ")
	}
}

var graveWarning = regexp.MustCompile(`already took effect|already sent|already approved|is approved or may have taken effect|was denied|could not check`)

// TestE2ERetriedJobsTakeEffectOnce has jobs retry their calls with new keys. The approvers approve whatever has no grave
// warning, on screens that they opened some steps ago.
func TestE2ERetriedJobsTakeEffectOnce(t *testing.T) {
	t.Parallel()
	seed := number(t, "SEED", os.Getenv("SEED"), "1")
	random := rand.New(rand.NewPCG(uint64(seed), 0)) //nolint:gosec // the history must be repeatable
	b := newBriefingWorld(t, "rules:\n"+rulesFor("pay", "", approvers))
	const calls, retries = 12, 3
	want := make(map[string]int)
	var jobs []fields
	for n := range calls {
		path := []string{"/pay/card/out", "/pay/list/out"}[n%2]
		want[fmt.Sprintf(`%s {"amount":%d}`, path, n)] = 1
		jobs = append(jobs, slices.Repeat([]fields{{"upstream": "billing", "method": "POST", "path": path, "body": fields{"amount": n}}}, retries)...)
	}
	screens := make(map[string]drawn) // by approver
	offered := slices.DeleteFunc(slices.Clone(ways), func(w way) bool { return w.name == "the API" || strings.Contains(w.name, "standing") })
	for step := 0; len(jobs) > 0 || b.count(`SELECT count(DISTINCT c.justification) FROM calls c JOIN tickets t ON t.id = c.ticket_id WHERE t.approved_at IS NOT NULL`) < calls; step++ {
		require.Less(t, step, 5000, "seed %d: some call is never approved", seed)
		person := b.team.approvers(0)[random.IntN(4)]
		switch s, holds := screens[person]; {
		case len(jobs) > 0 && random.IntN(3) == 0:
			at := random.IntN(min(len(jobs), 2*retries))
			job := maps.Clone(jobs[at])
			jobs = slices.Delete(jobs, at, at+1)
			job["justification"] = fmt.Sprint("payout ", job["body"])
			if random.IntN(2) == 0 {
				job["not_before"] = now().Add(10 * time.Second).UTC().Format(time.RFC3339)
			}
			b.open([]string{"bot00", "bot00", "bot01"}[random.IntN(3)], job)
		case holds && random.IntN(2) == 0:
			delete(screens, person)
			s.approve()
		case !holds:
			if s, ok := b.glance(random, offered[random.IntN(len(offered))], person); ok {
				screens[person] = s
			}
		}
	}
	dbtest.Eventually(t, "every approved call is sent", func() bool {
		return b.count(`SELECT count(*) FROM tickets WHERE state IN ('approved', 'executing')`) == 0
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Equal(t, want, b.ledger, "seed %d", seed)
}

func (b *briefingWorld) count(sql string) (n int) {
	require.NoError(b.t, b.w.pool.QueryRow(b.t.Context(), sql).Scan(&n))
	return n
}

// unavailable ends an attempt to open a screen that does not exist.
type unavailable struct{}

func (unavailable) Errorf(string, ...any) {}
func (u unavailable) FailNow()            { panic(u) }

// glance opens a random waiting ticket in one way. It returns false if there is no such screen, or if that has a grave warning.
// A list is never too grave, because its approver ticks every row that it allows.
func (b *briefingWorld) glance(random *rand.Rand, w way, person string) (s drawn, ok bool) {
	defer func() {
		if r := recover(); r != nil && r != (unavailable{}) {
			panic(r)
		}
	}()
	open := b.column(`SELECT id FROM tickets WHERE state = 'pending' ORDER BY id`)
	if len(open) == 0 {
		return s, false
	}
	s = w.open(b, unavailable{}, person, open[random.IntN(len(open))])
	return s, s.approve != nil && (w.list || !graveWarning.MatchString(s.text))
}

func TestE2ECommandLineAsksNothingIfTheApprovalCannotCount(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "rules:\n"+rulesFor("pay", "", approvers))
	id := (&played{briefingWorld: b, path: "/pay/card/1"}).same("", nil)
	b.decide("bo00", id, "deny", nil)
	s := b.prompt(t, "chen00", id)
	require.NotContains(t, s.text, "Type yes")
	require.Empty(t, s.approve())
}
