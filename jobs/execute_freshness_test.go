package jobs_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/slack/webapi"
	"countersign/jobs"
	"countersign/jobs/directory"
	"countersign/policy"
	"countersign/slack/emulator"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// company is a world whose approvers are a Slack user group.
type company struct {
	*world
	*emulator.Server
	source *directory.Source
	ahead  atomic.Int64 // of the clock that facts age by
	asked  atomic.Int64 // how often Slack was asked
}

func withGroup(t *testing.T, change ...func(*jobstest.Shape)) *company {
	t.Helper()
	c := &company{world: setup(t, change...)}
	users := []emulator.User{{ID: "U0ANA", Name: "ana"}, {ID: "U0BO", Name: "bo"}, {ID: "U0CHEN", Name: "chen"}}
	c.Server = emulator.New(emulator.Config{Workspace: emulator.Workspace{
		Users: users, UserGroups: []emulator.UserGroup{{ID: "S0SECURITY", Handle: "security", Members: []string{"U0ANA", "U0BO", "U0CHEN"}}},
	}})
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.asked.Add(1)
		c.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	t.Cleanup(c.Close)
	c.SetBaseURL(srv.URL)
	yaml := strings.Replace(c.Shape.YAML(), "{name: security, members: [ana, bo, chen]}", "{name: security, slack_usergroup: S0SECURITY}", 1)
	config, err := policy.Parse("test.yaml", []byte(yaml), jobstest.Getenv)
	require.NoError(t, err)
	c.Config.Store(config)
	client, err := webapi.New(webapi.Config{Token: "xoxb-emulator", APIURL: srv.URL + "/api/", HTTP: srv.Client()}) //nolint:gosec // made up
	require.NoError(t, err)
	c.source, err = directory.New(directory.Config{
		Store: c.Store, Client: client, Policy: c.Config.Load, ClickBudget: jobstest.Patience, ClaimBudget: jobstest.Patience,
		Now: func() time.Time { return jobstest.WallClock().Add(time.Duration(c.ahead.Load())) }, Logger: jobstest.Quiet(),
	})
	require.NoError(t, err)
	t.Cleanup(c.source.Wait)
	return c
}

// asking makes a runner refresh Slack's data before a claim.
func (c *company) asking(config *jobs.Config) {
	config.Policy = c.source.Policy
	config.Fresh = func(ctx context.Context, t approvals.Ticket) error {
		_, err := c.source.FreshFor(ctx, t)
		return err
	}
}

func (c *company) members(ids ...string) {
	c.UpdateUserGroup("S0SECURITY", func(g *emulator.UserGroup) { g.Members = ids })
}

// later advances the clock until all cached Slack data is too old.
func (c *company) later() {
	c.TB.Helper()
	c.ahead.Add(int64(2 * directory.MaxAge))
	c.SQL(`UPDATE slack_users SET read_at = read_at - interval '1 minute'`)
	c.SQL(`UPDATE slack_groups SET read_at = read_at - interval '1 minute'`)
}

// asks submits a call under the current Slack data.
func (c *company) asks() string {
	c.TB.Helper()
	config, err := c.source.Fresh(c.TB.Context(), nil, []string{"S0SECURITY"})
	require.NoError(c.TB, err)
	c.Config.Store(config) // what request builds a plan from
	defer func() { c.Config.Store(config.With(policy.Facts{})) }()
	return c.Submit(jobstest.Call{}).ID
}

// clicks approves as a click in Slack does, with fresh data on everyone concerned.
func (c *company) clicks(id, person, account string) approvals.Ticket {
	c.TB.Helper()
	config, err := c.source.Fresh(c.TB.Context(), []string{account}, []string{"S0SECURITY"})
	require.NoError(c.TB, err)
	actor := approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "slack", Ref: "T0EMULATOR/" + account}
	return c.world.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: person, Verdict: approvals.Approve, Stage: t.Stage, Digest: t.Digest}
		return t.Decide(actor, d, config.Directory(), now)
	})
}

func TestMemberRemovedBetweenDecisionAndQuorumDoesNotCount(t *testing.T) {
	t.Parallel()
	c := withGroup(t, quorumOfTwo)
	id := c.asks()
	c.clicks(id, "ana", "U0ANA")
	c.members("U0BO", "U0CHEN")
	c.later()
	require.Equal(t, approvals.Pending, c.clicks(id, "bo", "U0BO").State, "one of two: ana does not count any more")
	require.Equal(t, approvals.Approved, c.clicks(id, "chen", "U0CHEN").State)
	c.Run(c.asking)
	c.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, c.Upstream.CallsOf(id))
	c.RequireWhole(id)
}

func TestE2EApproverRemovedBeforeTheClaimIsDetected(t *testing.T) {
	t.Parallel()
	for name, leaves := range map[string]func(*company){
		"out of the group": func(c *company) { c.members("U0BO", "U0CHEN") },
		"deactivated":      func(c *company) { c.UpdateUser("U0ANA", func(u *emulator.User) { u.Deleted = true }) },
		"the group is off": func(c *company) { c.UpdateUserGroup("S0SECURITY", func(g *emulator.UserGroup) { g.Disabled = true }) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := withGroup(t)
			id := c.asks()
			require.Equal(t, approvals.Approved, c.clicks(id, "ana", "U0ANA").State)
			leaves(c)
			c.later()
			c.Run(c.asking)
			c.AwaitState(id, approvals.Pending)
			settle.Wait(c.TB, c.URL)
			require.Empty(t, c.Upstream.Requests())
			events := c.RequireWhole(id)
			require.Zero(t, jobstest.Claims(events))
			require.Equal(t, 1, jobstest.Count(events, approvals.EventReopened))
		})
	}
}

func TestE2EApprovedCallWaitsForSlackAndThenGoesOn(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		meanwhile func(*company)
		state     approvals.State
		calls     int
	}{
		"all as it was":        {func(*company) {}, approvals.Succeeded, 1},
		"the approver is gone": {func(c *company) { c.members("U0BO") }, approvals.Pending, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := withGroup(t)
			id := c.asks()
			c.clicks(id, "ana", "U0ANA")
			c.later()
			c.SetOutage(true)
			before := c.asked.Load()
			c.Run(c.asking)
			dbtest.Eventually(t, "Slack is asked, and again", func() bool { return c.asked.Load() >= before+4 })
			require.Equal(t, approvals.Approved, c.Ticket(id).State)
			require.Empty(t, c.Upstream.Requests())
			test.meanwhile(c)
			c.SetOutage(false)
			c.AwaitState(id, test.state)
			settle.Wait(c.TB, c.URL)
			require.Equal(t, test.calls, c.Upstream.CallsOf(id))
			c.RequireWhole(id)
		})
	}
}

func TestE2ECallWhoseApproversCannotBeConfirmedExpires(t *testing.T) {
	t.Parallel()
	c := withGroup(t, func(s *jobstest.Shape) { s.More = "execute_within: 3s" })
	id := c.asks()
	c.clicks(id, "ana", "U0ANA")
	c.later()
	c.SetOutage(true)
	c.Run(c.asking)
	x := c.AwaitTold(id, approvals.Expired, approvals.CallbackDelivered)
	require.Equal(t, "approval_stale", x.Problem.Code)
	require.Empty(t, c.Upstream.Requests())
	require.Zero(t, jobstest.Claims(c.RequireWhole(id)))
}

func TestCallThatNeedsNoSlackDataDoesNotWaitForSlack(t *testing.T) {
	t.Parallel()
	c := withGroup(t)
	c.SetOutage(true)
	c.Run(c.asking)
	id := c.Submit(jobstest.Call{Method: http.MethodGet}).ID // which a rule allows
	c.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Zero(t, c.asked.Load())
}
