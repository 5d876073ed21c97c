package screens

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	entered "countersign/approvals/absence"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
)

// planAbsence stores an absence as another process would. The form offers only midnight, which a test cannot wait for.
func (i *incidentWorld) planAbsence(person string, from, until time.Time) {
	store := dbtest.Store(i.t, i.w.pool, &dbtest.Outbox{}, func(c *db.Config) {
		c.Signer = i.w.keys.Event
		c.LogKey = i.w.keys.LogKey
	})
	dates := entered.Dates{First: from.Format(time.DateOnly), Last: until.Format(time.DateOnly), From: from, Until: until}
	key := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, dates)))
	_, err := store.TakeInbound(i.t.Context(), slackstate.Inbound{Key: key, Kind: "interaction", Transport: "http", Body: []byte("{}")})
	require.NoError(i.t, err)
	_, err = store.UpdateAbsence(i.t.Context(), entered.Update{
		Account: "slack:" + slackID(person), Inbound: key, Delegate: operator,
		By:     approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "slack"},
		Decide: func(entered.Dates, time.Time) (entered.Dates, error) { return dates, nil },
	})
	require.NoError(i.t, err)
}

func TestE2EPlannedAbsenceBeginsAndEndsByItself(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(i.config + "delegates: {bo00: olga}\n")
	ticket := i.submit(keyOf(i.team.caller()), http.MethodPost, "billing", "planned", nil)
	i.id = ticket["id"].(string)
	awaitAsked := func(asked, other string) {
		i.awaitTicket(i.id, `"waiting_for":["`+asked+`"]`)
		i.awaitMessage(i.team.channel(0), "waiting for @"+asked, 1)
		i.eventually(func(c *assert.CollectT) {
			for _, person := range []string{asked, other} {
				_, err := i.w.slack.OpenHome(t.Context(), slackID(person))
				require.NoError(c, err)
			}
			home, _ := i.w.slack.PublishedHome(slackID(asked))
			assert.Contains(c, home.Text, "/planned")
			home, _ = i.w.slack.PublishedHome(slackID(other))
			assert.NotContains(c, home.Text, "/planned")
		})
		vote := fields{"verdict": "approve", "digest": ticket["digest"]}
		status, body := i.request(other, http.MethodPost, i.ticketPath("decisions"), vote, nil)
		require.Equal(t, http.StatusForbidden, status, body)
	}
	// The processes first load the dates, so that only the clock causes the change.
	soon := func() time.Time { return now().UTC().Add(6 * time.Second).Truncate(time.Second) }

	awaitAsked("bo00", operator)
	from := soon()
	i.planAbsence("bo00", from, from.AddDate(0, 0, 7))
	awaitAsked(operator, "bo00")

	i.planAbsence("bo00", from, soon())
	awaitAsked("bo00", operator)
	i.approve(ticket)
	i.awaitTicket(i.id, `"state":"succeeded"`)
}
