package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"countersign/slack/emulator"
)

// These calls are unfinished at the upgrade.
var (
	// Each of pendingCalls lacks one approval. The PUT has the first of its two.
	pendingCalls = []call{{"pending", "POST"}, {"half-approved", "PUT"}}
	// undeliveredCall has succeeded, and the receiver has rejected its callback.
	undeliveredCall = call{"undelivered", "GET"}
)

// upgrade is an installation whose data the release wrote, and what the release said about that data.
type upgrade struct {
	*installation
	builds        *builds
	ids           map[string]string           // ticket ids by the name of the call
	cards         map[string]emulator.Message // of pendingCalls, by name
	documents     map[string]any              // API responses about finished tickets
	lapsedTicket  any                         // the API's response about lapsedAndSent
	proxied       string                      // the response to a call through /proxy
	featureChecks []dataCheck
	runChecks     []dataCheck
	backedUp      map[string]any // the audit views at the time of the backup; nil without one
	problems      []string
}

// dataCheck checks one kind of data after the upgrade.
type dataCheck struct {
	name string
	run  func(context.Context) error
}

// checkData has the release write a database, upgrades the installation, and reports what does not
// open whole or cannot be continued.
func checkData(ctx context.Context, b *builds) ([]string, error) {
	if err := b.compile(ctx); err != nil {
		return nil, err
	}
	return withInstallation(ctx, b, "data", b.released, func(in *installation) ([]string, error) {
		u := &upgrade{installation: in, builds: b, cards: map[string]emulator.Message{}}
		for _, step := range []func(context.Context) error{
			u.writeFinished, u.writeLapses, u.writePending, u.writeFeatures, u.writeDefaults, u.keepEvidence,
			u.writeRuns, u.writeUndelivered, u.replaceRelease,
		} {
			if err := step(ctx); err != nil {
				return u.problems, err
			}
		}
		for _, c := range slices.Concat(u.runChecks, []dataCheck{
			{"finished tickets", u.checkFinished},
			{"metadata", u.checkMetadata},
			{"idempotency keys", u.checkIdempotency},
			{"pending tickets", u.checkPending},
			{"lapsed approvals", u.checkLapses},
			{"pending callback", u.checkUndelivered},
			{"upstream", u.checkSentOnce},
		}, u.featureChecks, []dataCheck{
			{"the release's bundle and receipt", u.checkOldEvidence},
			{"corrections", u.correctOutcome},
			{"audit export", u.checkExport},
			{"invariants", u.checkInvariants},
			{"the release's backup", u.checkBackup},
		}) {
			if err := c.run(ctx); err != nil {
				u.problems = append(u.problems, c.name+": "+err.Error())
			}
		}
		return u.problems, nil
	})
}

func (u *upgrade) writeFinished(ctx context.Context) (err error) {
	if u.ids, err = u.finishCalls(ctx); err != nil {
		return err
	}
	if u.proxied, err = u.proxy(ctx); err != nil {
		return err
	}
	u.documents, err = u.readFinished(ctx)
	return err
}

func (u *upgrade) writePending(ctx context.Context) (err error) {
	for _, c := range pendingCalls {
		if u.ids[c.name], err = u.submit(ctx, c); err != nil {
			return err
		}
		if u.cards[c.name], err = u.card(ctx, u.ids[c.name]); err != nil {
			return err
		}
	}
	if err := u.click(ctx, u.cards["half-approved"], firstApprover); err != nil {
		return err
	}
	return u.waitForTicket(ctx, u.ids["half-approved"], "the first of two approvals", func(t ticket) bool { return len(t.Decisions) == 1 })
}

func (u *upgrade) writeFeatures(ctx context.Context) (err error) {
	if u.release.hasFeatures() {
		u.featureChecks, err = u.useFeatures(ctx)
	}
	return err
}

func (u *upgrade) writeDefaults(ctx context.Context) error {
	if !u.release.hasDefaults() {
		return nil
	}
	checks, err := u.useDefaults(ctx)
	u.featureChecks = append(u.featureChecks, checks...)
	return err
}

func (u *upgrade) writeUndelivered(ctx context.Context) (err error) {
	u.receiver.setDown(true)
	if u.ids[undeliveredCall.name], err = u.submit(ctx, undeliveredCall); err != nil {
		return err
	}
	return waitFor(ctx, "the first attempt at a callback", func() (bool, error) {
		rejected, _ := u.receiver.webhookIDs(undeliveredCall.name)
		return rejected != "", nil
	})
}

// replaceRelease stops the release, migrates and starts the current build. It compares the audit
// views across the migration, while no server adds to them.
func (u *upgrade) replaceRelease(ctx context.Context) error {
	if err := u.server.Drain(ctx); err != nil {
		return err
	}
	before, err := u.database.viewRows(ctx, u.release)
	if err != nil {
		return err
	}
	if err := u.keepBackup(ctx, before); err != nil {
		return err
	}
	if err := u.database.migrate(ctx, u.builds.current); err != nil {
		return err
	}
	after, err := u.database.viewRows(ctx, u.release)
	if err != nil {
		return err
	}
	u.problems = append(u.problems, lost("audit", before, after)...)
	u.receiver.setDown(false)
	return u.serve(ctx, u.builds.current)
}

// readFinished returns what the API says about each finished ticket.
func (u *upgrade) readFinished(ctx context.Context) (map[string]any, error) {
	documents := map[string]any{}
	for _, c := range finishedCalls {
		resources := []string{"", "/events"}
		if c.hasResult() {
			resources = append(resources, "/result", "/receipt")
		}
		for _, resource := range resources {
			var document any
			if err := u.get(ctx, "/v1/tickets/"+u.ids[c.name]+resource, &document); err != nil {
				return nil, err
			}
			documents[c.name+resource] = document
		}
	}
	return documents, nil
}

func (u *upgrade) checkFinished(ctx context.Context) error {
	documents, err := u.readFinished(ctx)
	if err != nil {
		return err
	}
	if ticket, ok := u.documents["unknown"].(map[string]any); ok {
		ticket["may_have_been_made"] = true // a correction: up to 0.4.0, it was false for an unknown outcome
	}
	if ticket, ok := u.documents["failed"].(map[string]any); ok && ticket["may_have_been_made"] != true { // a correction: up to 0.5.0, a write's 5xx was a plain failure
		ticket["may_have_been_made"] = true
		if problem, ok := ticket["error"].(map[string]any); ok {
			problem["detail"] = fmt.Sprint("the call may have taken effect, so check the upstream before you repeat it; ", problem["detail"])
		}
	}
	for _, name := range []string{"failed", "failed/events", "unknown", "unknown/events"} {
		dropErrorTitles(u.documents[name]) // a correction: up to 0.11.0, a call in doubt "did not succeed"
	}
	// Checkpoints and proofs follow the growing log. The last update of a card may still have been queued.
	u.problems = append(u.problems, lost("ticket", u.documents, documents, "checkpoint", "proof", "notification")...)
	return nil
}

// dropErrorTitles removes the title of each error in a JSON document.
func dropErrorTitles(document any) {
	switch value := document.(type) {
	case []any:
		for _, item := range value {
			dropErrorTitles(item)
		}
	case map[string]any:
		if problem, ok := value["error"].(map[string]any); ok {
			delete(problem, "title")
		}
		for _, member := range value {
			dropErrorTitles(member)
		}
	}
}

func (u *upgrade) checkIdempotency(ctx context.Context) error {
	calls := slices.Clone(pendingCalls)
	for _, c := range finishedCalls {
		calls = append(calls, c.call)
	}
	for _, c := range calls {
		id, err := u.submit(ctx, c)
		if err != nil {
			return err
		}
		if id != u.ids[c.name] {
			return fmt.Errorf("repeating call %q returned ticket %s, want %s", c.name, id, u.ids[c.name])
		}
	}
	other := u.submission(call{"other", "GET"})
	if _, err := u.request(ctx, http.MethodPost, "/v1/tickets", "allowed", other, http.StatusUnprocessableEntity); err != nil {
		return fmt.Errorf("reuse a key for another call: %w", err)
	}
	replayed, err := u.proxy(ctx)
	if err == nil && replayed != u.proxied {
		return fmt.Errorf("repeating the proxied call returned %q, want %q", replayed, u.proxied)
	}
	return err
}

// checkPending approves on the cards that the release posted.
func (u *upgrade) checkPending(ctx context.Context) error {
	for _, c := range pendingCalls {
		if err := u.click(ctx, u.cards[c.name], secondApprover); err != nil {
			return err
		}
		if err := u.waitForEnd(ctx, u.ids[c.name], "succeeded"); err != nil {
			return err
		}
		if err := u.requireSent(c.name, 1); err != nil {
			return err
		}
	}
	return nil
}

func (u *upgrade) checkUndelivered(ctx context.Context) error {
	if err := u.waitForEnd(ctx, u.ids[undeliveredCall.name], "succeeded"); err != nil {
		return err
	}
	if rejected, accepted := u.receiver.webhookIDs(undeliveredCall.name); accepted != rejected {
		return fmt.Errorf("the retry has webhook-id %q, want %q", accepted, rejected)
	}
	return nil
}

// checkSentOnce checks that neither the upgrade nor a repeated request sent a finished call again.
func (u *upgrade) checkSentOnce(context.Context) error {
	want := map[string]int{"proxied": 1, undeliveredCall.name: 1}
	for _, c := range finishedCalls {
		want[c.name] = 1
		if c.state == "denied" || c.state == "cancelled" {
			want[c.name] = 0
		}
	}
	for name, times := range want {
		if got := len(u.upstream.received(name)); got != times {
			return fmt.Errorf("call %q was sent %d times, want %d", name, got, times)
		}
	}
	return nil
}
