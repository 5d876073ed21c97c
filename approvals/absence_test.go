package approvals_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/approvals"
)

// entering returns a directory in which a person has entered an absence from a time on.
func entering(dir approvals.Directory, who, delegate string, from time.Duration) approvals.Directory {
	entered := map[string]approvals.Absence{}
	maps.Copy(entered, dir.Entered)
	entered[who] = approvals.Absence{From: after(from), Until: after(100 * time.Hour)}
	delegates := map[string]string{}
	maps.Copy(delegates, dir.Delegates)
	delegates[who] = delegate
	dir.Entered, dir.Delegates = entered, delegates
	return dir
}

func configuredAway(dir approvals.Directory, who, delegate string) approvals.Directory {
	dir.Away = map[string]approvals.Absence{who: {Until: after(100 * time.Hour), Delegate: delegate}}
	return dir
}

func withTier(s approvals.Stage) approvals.Stage {
	s.Escalate = []approvals.Tier{{After: 10 * time.Hour, Mode: approvals.ModeReplace, Need: []approvals.ApproverSet{set(1, "fay")}}}
	return s
}

func TestEnteredAbsenceHandsOverOnlyOwnPlaces(t *testing.T) {
	t.Parallel()
	dir := entering(configuredAway(office(), "ana", "bo"), "bo", "gus", 0)
	now := after(time.Minute)
	require.Equal(t, []string{"bo"}, dir.At(now).StandsInFor("gus"))
	require.Empty(t, dir.At(now).ActingFor("ana"))

	ticket := submit(t, planOf(stage("one", set(2, "ana", "bo", "chen"))), dir)
	_, err := vote(ticket, "bo", approvals.Approve, dir, now)
	requireCode(t, approvals.CodeAway, err)
	ticket = must(t)(vote(ticket, "gus", approvals.Approve, dir, now))
	require.Equal(t, "bo", ticket.Decisions[0].For)
	require.Equal(t, []string{"chen"}, ticket.WaitingFor(dir.At(now)))

	_, err = vote(submit(t, planOf(stage("one", set(1, "ana", "chen"))), dir), "bo", approvals.Approve, dir, now)
	requireCode(t, approvals.CodeNotApprover, err) // bo has only the place of ana
}

func TestConfiguredAbsenceWinsWhileItLasts(t *testing.T) {
	t.Parallel()
	dir := entering(office(), "ana", "gus", 0)
	dir.Away = map[string]approvals.Absence{"ana": {From: after(time.Hour), Until: after(2 * time.Hour), Delegate: "fay"}}
	for at, want := range map[time.Duration]string{0: "gus", time.Hour: "fay", 2 * time.Hour: "gus", 100 * time.Hour: "ana"} {
		require.Equal(t, want, dir.At(after(at)).ActingFor("ana"), at)
	}
	require.Equal(t, after(100*time.Hour), dir.NextReturn(after(2*time.Hour)))

	ticket := submit(t, planOf(stage("one", set(2, "ana", "bo"))), dir)
	ticket = must(t)(vote(ticket, "fay", approvals.Approve, dir, after(time.Hour)))
	require.Equal(t, 1, ticket.Tally(0, dir.At(after(3*time.Hour))).Have, "the entered absence follows, with another delegate")
}

func TestEnteredAbsenceStartsNoTier(t *testing.T) {
	t.Parallel()
	plan := planOf(withTier(stage("one", set(2, "ana", "bo"))))
	dir := entering(office(), "ana", "bo", 0)
	require.Equal(t, []int{1}, submit(t, plan, configuredAway(office(), "ana", "bo")).Tiers, "a configured one does")
	ticket := submit(t, plan, dir)
	require.Equal(t, []int{0}, ticket.Tiers)
	require.Equal(t, []int{1}, must(t)(ticket.Escalate(0, 1, dir, after(10*time.Hour))).Tiers, "its time starts it")

	// The delegate spends the vote that a later stage needs.
	ticket = submit(t, planOf(stage("one", set(1, "ana")), withTier(stage("two", set(1, "bo")))), dir)
	ticket = must(t)(vote(ticket, "bo", approvals.Approve, dir, after(time.Minute)))
	dir.Entered = nil
	require.Equal(t, []int{0, 0}, must(t)(ticket.Reassess(dir, after(2*time.Minute))).Tiers)
}

func TestChangeOfDelegateDuringAnEnteredAbsenceLapsesTheirApproval(t *testing.T) {
	t.Parallel()
	dir := entering(office(), "ana", "gus", 0)
	ticket := submit(t, planOf(stage("one", set(2, "ana", "bo", "chen"))), dir)
	ticket = must(t)(vote(ticket, "gus", approvals.Approve, dir, after(time.Minute)))
	now := after(time.Hour)
	require.Zero(t, ticket.Tally(0, entering(dir, "ana", "fay", 0).At(now)).Have)
	require.Zero(t, ticket.Tally(0, entering(dir, "ana", "", 0).At(now)).Have)
	require.Equal(t, "ana", entering(dir, "ana", "", 0).At(now).ActingFor("ana"), "without a delegate, no one is away")
	require.Equal(t, 1, ticket.Tally(0, entering(dir, "ana", "fay", 30*time.Minute).At(now)).Have, "a later absence")
}

func TestEnteringOrEndingAnAbsenceStartsNoTierAndLapsesNothing(t *testing.T) {
	t.Parallel()
	people := []string{"ana", "bo", "chen", "dee", "eve", "gus"}
	rapid.Check(t, func(r *rapid.T) {
		anyone := func() string { return rapid.SampledFrom(people).Draw(r, "person") }
		dir := office()
		dir.Delegates, dir.Entered, dir.Away = map[string]string{}, map[string]approvals.Absence{}, map[string]approvals.Absence{}
		for _, who := range people {
			if to := anyone(); to != who {
				dir.Delegates[who] = to
			}
		}
		ticket := submit(t, planOf(withTier(stage("one", set(2, "team"))), withTier(stage("two", set(1, "security")))), dir)
		for step := 1; step < 20 && ticket.State.Open(); step++ {
			now, who := after(time.Duration(step)*time.Second), anyone()
			kind := rapid.SampledFrom([]string{"vote", "enter", "enter", "back", "configure", "remove"}).Draw(r, "step")
			switch kind {
			case "vote":
				if tr, err := vote(ticket, who, approvals.Approve, dir, now); err == nil {
					ticket = tr.Ticket
				}
			case "enter":
				if _, has := dir.Entered[who]; !has {
					dir.Entered[who] = approvals.Absence{From: now, Until: after(100 * time.Hour)}
				}
			case "back":
				delete(dir.Entered, who)
			case "configure":
				dir.Away[who] = approvals.Absence{Until: after(100 * time.Hour), Delegate: anyone()}
			case "remove":
				delete(dir.Away, who)
			}
			tr, _ := ticket.Reassess(dir, now) // an approved ticket is refused
			if kind == "enter" || kind == "back" {
				require.NotContains(r, types(tr.Events), approvals.EventEscalated)
				require.NotContains(r, types(tr.Events), approvals.EventApprovalLapsed)
			}
			if !tr.Empty() {
				ticket = tr.Ticket
			}
		}
		spent := []string{"dee"}
		for _, d := range ticket.Decisions {
			require.NotContains(r, spent, d.Person)
			require.NotContains(r, spent, d.For)
			spent = slices.DeleteFunc(append(spent, d.Person, d.For), func(name string) bool { return name == "" })
		}
	})
}

// withNia returns the office with a user group that has ana, bo and a member who is listed as nia, or else enrolled.
func withNia(listed bool) approvals.Directory {
	dir, name := office(), "slack:U03NIA"
	if listed {
		name = "nia"
	}
	dir.People[name] = approvals.Person{Name: name, Slack: "U03NIA"}
	dir.Groups["crew"], dir.Live = []string{"ana", "bo", name}, map[string]string{"crew": "S0CREW"}
	dir.ListedAccounts = map[string]map[string]time.Time{"nia": {"slack:U03NIA": {}}}
	return dir
}

func TestPlaceCountsOnceAfterItsPersonIsListedAgain(t *testing.T) {
	t.Parallel()
	away := configuredAway(withNia(true), "nia", "gus")
	ticket := submit(t, planOf(stage("one", set(2, "crew"))), away)
	ticket = must(t)(vote(ticket, "gus", approvals.Approve, away, after(time.Second)))
	ticket = must(t)(vote(ticket, "slack:U03NIA", approvals.Approve, withNia(false), after(2*time.Second)))

	ticket = must(t)(ticket.Reassess(withNia(true), after(3*time.Second)))
	require.Equal(t, approvals.Pending, ticket.State)
	require.Equal(t, 1, ticket.Tally(0, withNia(true)).Have)
}

func TestDenialUsesUpAVoteAfterItsPersonsEntryIsRemoved(t *testing.T) {
	t.Parallel()
	twoDenials := stage("one", set(1, "crew"))
	twoDenials.Denials = 2
	for denier, listed := range map[string]approvals.Directory{
		"nia": withNia(true),
		"gus": configuredAway(withNia(true), "nia", "gus"),
	} {
		ticket := must(t)(vote(submit(t, planOf(twoDenials), listed), denier, approvals.Deny, listed, after(time.Second)))
		unlisted := withNia(false)
		unlisted.ListedAccounts["nia"]["slack:U03NIA"] = after(2 * time.Second)

		for _, verdict := range []approvals.Verdict{approvals.Deny, approvals.Approve} {
			_, err := vote(ticket, "slack:U03NIA", verdict, unlisted, after(time.Minute))
			requireCode(t, approvals.CodeAlreadyDecided, err)
		}
		require.Equal(t, denier == "nia", ticket.DecidedBy("slack:U03NIA", unlisted))
		require.Equal(t, []string{"ana", "bo"}, ticket.WaitingFor(unlisted.At(after(time.Minute))))
	}
}

func TestOwnerWhoseEntryIsRemovedStaysARequester(t *testing.T) {
	t.Parallel()
	owning := withNia(true)
	owning.Owners[caller] = []string{"nia"}
	ticket := submit(t, planOf(stage("one", set(1, "crew"))), owning)

	_, err := vote(ticket, "slack:U03NIA", approvals.Approve, withNia(false), after(time.Second))
	requireCode(t, approvals.CodeSelfApproval, err)
	_, err = vote(ticket, "gus", approvals.Approve, entering(withNia(false), "slack:U03NIA", "gus", 0), after(time.Second))
	requireCode(t, approvals.CodeNotApprover, err)
}

func TestRequesterWhoseNamePassesOnStaysOne(t *testing.T) {
	t.Parallel()
	owning := withNia(true)
	owning.Owners[caller] = []string{"nia"}
	ticket := submit(t, planOf(stage("one", set(1, "crew"))), owning)
	passed := withNia(false)
	passed.People["nia"] = approvals.Person{Name: "nia", Slack: "U03KIM"}

	passed.ListedAccounts["nia"]["slack:U03NIA"] = after(time.Second)
	_, err := vote(ticket, "slack:U03NIA", approvals.Approve, passed, after(time.Minute))
	requireCode(t, approvals.CodeSelfApproval, err)

	passed.ListedAccounts["nia"]["slack:U03NIA"] = after(-time.Second)
	_, err = vote(ticket, "slack:U03NIA", approvals.Approve, passed, after(time.Minute))
	require.NoError(t, err, "the request is the new person's")
}

func TestApproverWhoseNamePassesOnCountsOnce(t *testing.T) {
	t.Parallel()
	ticket := submit(t, planOf(stage("one", set(2, "crew"))), withNia(true))
	ticket = must(t)(vote(ticket, "nia", approvals.Approve, withNia(true), after(time.Second)))
	passedAt := func(at time.Duration) approvals.Directory {
		dir := withNia(false)
		dir.People["nia"] = approvals.Person{Name: "nia", Slack: "U03KIM"}
		dir.Groups["crew"] = append(dir.Groups["crew"], "nia")
		dir.ListedAccounts["nia"] = map[string]time.Time{"slack:U03NIA": after(at), "slack:U03KIM": {}}
		return dir
	}
	passed := passedAt(2 * time.Second)

	t.Run("SecondApprovalIsRefused", func(t *testing.T) {
		t.Parallel()
		_, err := vote(ticket, "slack:U03NIA", approvals.Approve, passed, after(3*time.Second))
		requireCode(t, approvals.CodeAlreadyDecided, err)
	})
	t.Run("LapsedApprovalAddsNothing", func(t *testing.T) {
		t.Parallel()
		again := must(t)(vote(ticket, "slack:U03NIA", approvals.Approve, withNia(false), after(3*time.Second)))
		again = must(t)(again.Reassess(passed, after(4*time.Second)))
		require.Equal(t, approvals.Pending, again.State)
		require.Equal(t, 1, again.Tally(0, passed).Have)
	})
	t.Run("NewHoldersApprovalIsTheirOwn", func(t *testing.T) {
		t.Parallel()
		both := must(t)(vote(ticket, "slack:U03NIA", approvals.Approve, passedAt(0), after(3*time.Second)))
		require.Equal(t, approvals.Approved, both.State)
	})
}
