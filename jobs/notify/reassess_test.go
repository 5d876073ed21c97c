package notify_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs/notify"
	"countersign/policy"
	"countersign/test/settle"
)

// changingStation is a station whose configuration and clock can change while its sender runs.
type changingStation struct {
	*station
	current atomic.Pointer[policy.Config]
	ahead   atomic.Int64
}

func newChangingStation(t *testing.T, edits ...string) *changingStation {
	t.Helper()
	s := &changingStation{station: newStation(t)}
	s.reload(edits...)
	var err error
	s.planner, err = notify.NewPlanner(notify.PlannerConfig{
		Store: s.store, Policy: s.current.Load, Logger: quiet(),
		Now: func() time.Time { return wallClock().Add(time.Duration(s.ahead.Load())) },
	})
	require.NoError(t, err)
	return s
}

// reload loads stationConfig with pairs of old and new text replaced.
func (s *changingStation) reload(edits ...string) {
	s.tb.Helper()
	var err error
	s.config, err = policy.Parse("station.yaml", []byte(strings.NewReplacer(edits...).Replace(stationConfig)), stationSecrets)
	require.NoError(s.tb, err)
	s.current.Store(s.config)
}

// pass does what a reassessment does with the cards, and waits for Slack.
func (s *changingStation) pass() {
	s.tb.Helper()
	s.plan()
	s.flush()
}

func (s *changingStation) plan() {
	s.tb.Helper()
	open, _, err := s.store.Open(s.tb.Context(), "", 50)
	require.NoError(s.tb, err)
	require.NoError(s.tb, s.planner.PlanMissingCards(s.tb.Context(), open))
}

// flush makes the delayed notes due, and waits for Slack.
func (s *changingStation) flush() {
	s.tb.Helper()
	pool := dbtest.PoolOf(s.tb, s.url)
	defer pool.Close()
	_, err := pool.Exec(s.tb.Context(), `UPDATE slack_outbox SET due_at = clock_timestamp() WHERE state = 'queued'`)
	require.NoError(s.tb, err)
	settle.Wait(s.tb, s.url)
}

func (s *changingStation) notes() (texts []string) {
	for _, m := range s.channel("approvals") {
		if m.ThreadTS != "" {
			texts = append(texts, m.Text)
		}
	}
	return texts
}

const (
	everyone  = "[ana, bo, chen]"
	anaIsHere = "slack: U0ANA}"
	batched   = "{name: ask, batch: true,"
)

// anaIsAway replaces anaIsHere, and makes chen her delegate for half an hour.
func anaIsAway() string {
	return `slack: U0ANA, away: {until: "` + wallClock().Add(30*time.Minute).UTC().Format(time.RFC3339) + `", delegate: chen}}`
}

func TestE2ECardFollowsItsApproversWithoutAnEvent(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*changingStation){
		"a reload ends the absence": func(s *changingStation) { s.reload(everyone, "[ana, bo]") },
		"the absence runs out":      func(s *changingStation) { s.ahead.Store(int64(40 * time.Minute)) },
		"the card is redrawn first": func(s *changingStation) {
			s.ahead.Store(int64(40 * time.Minute))
			open, _, err := s.store.Open(s.tb.Context(), "", 50)
			require.NoError(s.tb, err)
			require.NoError(s.tb, s.store.RefreshCards(s.tb.Context(), []string{open[0].ID, open[1].ID}))
			settle.Wait(s.tb, s.url)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, everyone, "[ana, bo]", anaIsHere, anaIsAway())
			s.send()
			id, direct := s.submit("#approvals").ID, s.submit("").ID
			settle.Wait(s.tb, s.url)
			require.Contains(t, s.cardOf(id).Text, "waiting for @bo, @chen ·")

			end(s)
			s.plan()
			s.pass() // as by a second process
			require.Contains(t, s.cardOf(id).Text, "waiting for @ana, @bo ·")
			require.Len(t, s.notes(), 1)
			require.Contains(t, s.notes()[0], "@ana, please decide")
			require.Contains(t, s.posts(direct), "card U0ANA sent")

			s.calls.forget()
			s.pass()
			require.Zero(t, s.calls.count("chat.update")+s.calls.count("chat.postMessage"), "nothing has changed")
		})
	}
}

func TestE2ECardDropsAnApproverWhoLeft(t *testing.T) {
	t.Parallel()
	for name, rule := range map[string]string{"alone": "{name: ask,", "in a batch": batched} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, "{name: ask,", rule)
			s.submitMany("#approvals", 2)
			s.send()
			settle.Wait(s.tb, s.url)
			require.Contains(t, s.cardsIn("approvals")[0].Text, "@chen")
			s.reload("{name: ask,", rule, everyone, "[ana, bo]")
			s.pass()
			for _, m := range s.channel("approvals") {
				require.Empty(t, m.ThreadTS)
				require.NotContains(t, m.Text, "@chen")
			}
		})
	}
}

func TestE2ENewDelegateGetsOneNote(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t, everyone, "[ana, bo]")
	_, stop := s.send()
	id := s.submit("#approvals").ID
	settle.Wait(s.tb, s.url)
	stop()
	s.reload(everyone, "[ana, bo]", anaIsHere, anaIsAway())
	s.plan()
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Reassess(s.config.Directory(), now)
	})
	s.send()
	s.flush()
	require.Len(t, s.notes(), 1)
	require.Contains(t, s.notes()[0], "chen decides for ana")
}

func TestE2EReopenedTicketHasOneCard(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rule, channel string
		tickets       int
	}{
		"in a channel":       {"{name: ask,", "#approvals", 1},
		"in direct messages": {"{name: ask,", "", 1},
		"first of a batch":   {batched, "#approvals", 1},
		"last of a batch":    {batched, "#approvals", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, "{name: ask,", c.rule)
			var ids []string
			for range c.tickets {
				ids = append(ids, s.submit(c.channel).ID)
			}
			for _, id := range ids {
				s.approve(id, "ana")
			}
			id := ids[len(ids)-1]
			// The first reopening is approved before its card is posted, too.
			s.reopen(id, c.rule, "[bo, chen]")
			s.approve(id, "bo")
			s.reopen(id, c.rule, "[chen]")
			s.send()
			settle.Wait(s.tb, s.url)
			// A batch's other cards are marked as sent after its post is.
			dbtest.Eventually(s.tb, "the card is on record", func() bool {
				n, err := s.store.Notified(t.Context(), id, 0)
				require.NoError(t, err)
				return n.Sent == 1
			})
			cards := append(s.cardsIn("approvals"), s.direct("U0CHEN")...)
			require.Len(t, cards, 1)
			require.Contains(t, cards[0].Text, "Approval needed")
		})
	}
}

func (s *changingStation) approve(id, person string) {
	s.tb.Helper()
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: person, Verdict: approvals.Approve, Digest: x.Digest, Stage: x.Stage, At: now}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "api"}, d, s.config.Directory(), now)
	})
}

// reopen lets the sender handle the posts of approved tickets, and then reopens one, because its approver has left.
func (s *changingStation) reopen(id, rule, members string) {
	s.tb.Helper()
	_, stop := s.send()
	settle.Wait(s.tb, s.url)
	stop()
	s.reload("{name: ask,", rule, everyone, members)
	var seq int64
	x, err := s.store.Advance(s.tb.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		tr, _ := x.Claim("worker", s.config.Directory(), x.Plan, now) // the refusal comes with the reopening
		for _, e := range tr.Events {
			if e.Type == approvals.EventReopened {
				seq = e.Seq
			}
		}
		return tr, nil
	})
	require.NoError(s.tb, err)
	require.Equal(s.tb, approvals.Pending, x.State)
	require.NoError(s.tb, s.planner.Notify(s.tb.Context(), approvals.Notify{TicketID: id, Seq: seq}))
	require.NoError(s.tb, s.planner.Changed(s.tb.Context(), id))
}

func TestCardWithoutItsFactsIsDrawnAgainAndNotifiesNoOne(t *testing.T) {
	t.Parallel()
	for name, facts := range map[string]string{"posted by 0.7.0": `''`, "edited by 0.7.0": `replace(facts, rendered, repeat('0', 64))`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, everyone, "[ana, bo]", anaIsHere, anaIsAway())
			s.send()
			id := s.submit("#approvals").ID
			settle.Wait(t, s.url)
			pool := dbtest.PoolOf(t, s.url)
			_, err := pool.Exec(t.Context(), `UPDATE cards SET facts = `+facts)
			require.NoError(t, err)

			s.reload(everyone, "[ana, bo]")
			s.pass()
			require.Contains(t, s.cardOf(id).Text, "waiting for @ana, @bo ·")
			require.Empty(t, s.notes())
			var matches bool
			require.NoError(t, pool.QueryRow(t.Context(), `SELECT bool_and(facts::jsonb ->> 'rendered' = rendered) FROM cards`).Scan(&matches))
			require.True(t, matches, "so the next change notifies again")
		})
	}
}

func TestE2EBatchTellsNewApproversOnce(t *testing.T) {
	t.Parallel()
	const ask, anaAndBo = "{name: ask,", "[ana, bo]"
	for name, c := range map[string]struct {
		before []string
		change func(*changingStation)
	}{
		"an absence ends": {[]string{everyone, anaAndBo, anaIsHere, anaIsAway()}, func(s *changingStation) {
			s.ahead.Store(int64(40 * time.Minute))
			s.plan()
		}},
		"a call joins after an edit": {[]string{everyone, "[bo, chen]"}, func(s *changingStation) {
			s.reload(ask, batched)
			s.submit("#approvals")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, append(c.before, ask, batched)...)
			s.send()
			first := s.submit("#approvals").ID
			s.submit("#approvals")
			require.NotContains(t, s.onlyMessage("approvals"), "@ana")
			s.advance(first, func(x approvals.Ticket, _ time.Time) (approvals.Transition, error) { return x.Expire(x.ExpiresAt) })
			s.pass()
			require.Empty(t, s.notes())

			c.change(s)
			dbtest.Eventually(t, "the message names her", func() bool { return strings.Contains(s.cardsIn("approvals")[0].Text, "@ana") })
			s.flush()
			s.submit("#approvals")
			s.pass()
			require.Len(t, s.notes(), 1)
			require.Contains(t, s.notes()[0], "Asked: @ana.")
		})
	}
}

func TestE2EMessageThatIsFoundLateTellsThoseWhomItDidNotMention(t *testing.T) {
	t.Parallel()
	const ask = "{name: ask,"
	absence := []string{anaIsHere, strings.Replace(anaIsAway(), ", delegate: chen", "", 1)}
	endAbsence := func(s *changingStation) { s.ahead.Store(int64(40 * time.Minute)) }
	for name, c := range map[string]struct {
		config    []string
		meanwhile func(*changingStation)
		want      string
	}{
		"a card":  {absence, endAbsence, "@ana, please decide"},
		"a batch": {append(absence, ask, batched), func(s *changingStation) { s.submit("#approvals"); endAbsence(s) }, "Asked: @ana."},
		"a note of a call that joined": {[]string{ask, batched}, func(s *changingStation) {
			s.remind(s.submit("#approvals").ID)
			require.Never(s.tb, func() bool { return s.count(`state = 'dropped'`) > 0 }, 300*time.Millisecond, 20*time.Millisecond)
		}, "Reminder"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, c.config...)
			s.send()
			s.submit("#approvals")
			settle.Wait(t, s.url)
			_, err := dbtest.PoolOf(t, s.url).Exec(t.Context(), `UPDATE cards SET posted_to = '', ts = '', shown = 0, desired = 0, rendered = '', facts = '';
				UPDATE slack_outbox SET state = 'unknown', done_at = NULL, due_at = now() + interval '1 hour' WHERE kind = 'card'`) // as after a restore
			require.NoError(t, err)

			c.meanwhile(s)
			_, err = dbtest.PoolOf(t, s.url).Exec(t.Context(), `UPDATE slack_outbox SET due_at = now() WHERE state = 'unknown'`)
			require.NoError(t, err)
			dbtest.Eventually(t, "the note is queued", func() bool { return s.count(`kind = 'note'`) > 0 })
			s.flush()
			require.Len(t, s.cardsIn("approvals"), 1)
			require.Len(t, s.notes(), 1)
			require.Contains(t, s.notes()[0], c.want)
		})
	}
}

// count returns how many posts meet a condition.
func (s *changingStation) count(condition string) (n int) {
	s.tb.Helper()
	pool := dbtest.PoolOf(s.tb, s.url)
	defer pool.Close()
	require.NoError(s.tb, pool.QueryRow(s.tb.Context(), `SELECT count(*) FROM slack_outbox WHERE `+condition).Scan(&n))
	return n
}
