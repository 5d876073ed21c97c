package directory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/slack/webapi"
	"countersign/jobs/directory"
	"countersign/slack/emulator"
)

// asInSlack returns the data that an event about a user would have now.
func (w *world) asInSlack(id string) webapi.UserFacts {
	w.t.Helper()
	client, err := webapi.New(webapi.Config{Token: "xoxb-emulator", APIURL: w.srv.URL + "/api/", HTTP: w.srv.Client()})
	require.NoError(w.t, err)
	user, err := client.UserInfo(w.t.Context(), id)
	require.NoError(w.t, err)
	return user
}

// runWarm runs a source that has looked up all listed people.
func (w *world) runWarm() *directory.Source {
	w.t.Helper()
	s := w.source()
	fresh(w.t, s, []string{"U0ANA", "U0BO", "U0CHEN", "U0DORA"}, live)
	w.run(s)
	return s
}

func TestNewStatusNeedsNoLookup(t *testing.T) {
	t.Parallel()
	w := setup(t)
	s := w.runWarm()
	w.emu.UpdateUser("U0ANA", func(u *emulator.User) { u.Status = "In a huddle" })
	event := w.asInSlack("U0ANA")
	before := w.called("users.info")
	for range 100 {
		s.UserReported(t.Context(), event)
		fresh(t, s, []string{"U0ANA"}, nobody)
	}
	require.Equal(t, before, w.called("users.info"))
}

func TestChangesLeaveMostLookupsToClicks(t *testing.T) {
	t.Parallel()
	w := setup(t)
	frozen := w.clock.now()
	s := w.source(func(c *directory.Config) {
		c.Now = func() time.Time { return frozen.Add(time.Duration(w.clock.ahead.Load())) }
		c.Every = time.Hour
	})
	w.run(s)
	dbtest.Eventually(t, "the first tick has read the clock", func() bool { return w.called("users.info") > 0 })
	for range 60 {
		w.clock.ahead.Add(int64(time.Millisecond))
		s.UserChanged(t.Context(), "U0ANA")
		groups := w.called("usergroups.list")
		s.GroupChanged(t.Context(), "S0ONCALL") // changes are handled in order
		dbtest.Eventually(t, "both changes are handled", func() bool { return w.called("usergroups.list") > groups })
	}
	require.LessOrEqual(t, w.called("users.info"), 11)
}

func TestDeactivationCountsDuringRetryAfter(t *testing.T) {
	t.Parallel()
	w := setup(t)
	s := w.runWarm()
	other := w.runWarm()
	lateEvent := w.asInSlack("U0DORA")
	lateEvent.Deleted = true

	w.emu.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.RateLimited, RetryAfter: 3600})
	_, err := s.Fresh(t.Context(), []string{"U0GIL"}, nobody) // a click of an unknown user gets that response
	require.ErrorIs(t, err, directory.ErrStale)
	before := w.called("users.info")
	s.UserChanged(t.Context(), "U0ANA")
	s.UserReported(t.Context(), lateEvent)
	for _, each := range []*directory.Source{s, other} {
		dbtest.Eventually(t, "dora is inactive", func() bool { return each.Policy().Directory().Inactive["dora"] != "" })
	}
	require.Equal(t, before, w.called("users.info"))

	w.age() // the stored facts too
	w.clock.ahead.Add(int64(time.Hour))
	dbtest.Eventually(t, "the lookup corrects the event", func() bool { return s.Policy().Directory().Inactive["dora"] == "" })
}
