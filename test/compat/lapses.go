package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// leaver is the Slack user who approves, and then leaves the group.
const leaver = "U02DEV"

// Each of these calls has a lapsed approval, a delegate who was named while it waited, and a redacted query value.
var (
	lapsedAndSent    = call{"lapsed-sent", "POST"}
	lapsedAndWaiting = call{"lapsed-waiting", "POST"}
)

// writeLapses leaves the state that the fourth release added. It reloads the configuration, so it comes before the
// grants and runs that a reload could end.
func (u *upgrade) writeLapses(ctx context.Context) (err error) {
	if !u.release.hasLapses() {
		return nil
	}
	calls := []call{lapsedAndSent, lapsedAndWaiting}
	for _, c := range calls {
		if u.ids[c.name], err = u.submit(ctx, c); err != nil {
			return err
		}
		if err := u.approve(ctx, u.ids[c.name], leaver); err != nil {
			return err
		}
		if err := u.waitForEvent(ctx, u.ids[c.name], "ticket.decided"); err != nil {
			return err
		}
	}
	u.reorganized = true
	if err := u.writeConfig(); err != nil {
		return err
	}
	for _, c := range calls {
		for _, event := range []string{"ticket.approval_lapsed", "ticket.delegated"} {
			if err := u.waitForEvent(ctx, u.ids[c.name], event); err != nil {
				return err
			}
		}
	}
	if err := u.finishLapsed(ctx, lapsedAndSent); err != nil {
		return err
	}
	return u.get(ctx, "/v1/tickets/"+u.ids[lapsedAndSent.name], &u.lapsedTicket)
}

// checkLapses checks that the finished ticket reads as before, and that the waiting one can be approved.
func (u *upgrade) checkLapses(ctx context.Context) error {
	if !u.release.hasLapses() {
		return nil
	}
	var after any
	if err := u.get(ctx, "/v1/tickets/"+u.ids[lapsedAndSent.name], &after); err != nil {
		return err
	}
	if err := asError(lost("ticket", u.lapsedTicket, after, "checkpoint", "notification")); err != nil {
		return err
	}
	return u.finishLapsed(ctx, lapsedAndWaiting)
}

// finishLapsed has a member and the delegate approve a call. Only their approvals may count for an auditor.
func (u *upgrade) finishLapsed(ctx context.Context, c call) error {
	id := u.ids[c.name]
	for _, user := range []string{secondApprover, firstApprover} {
		if err := u.approve(ctx, id, user); err != nil {
			return err
		}
	}
	if err := u.waitForEnd(ctx, id, "succeeded"); err != nil {
		return err
	}
	rows, err := query(ctx, u.database.url("auditor"), `SELECT concat_ws(' for ', person, in_place_of) FROM audit.approvals
		WHERE ticket = '`+id+`' AND lapsed_at IS NULL ORDER BY person`)
	if err != nil {
		return err
	}
	if got, want := strings.Join(rows, ", "), "bo for eve, chen"; got != want {
		return fmt.Errorf("call %q was sent with the approvals of %s, want %s", c.name, got, want)
	}
	return u.requireSent(c.name, 1)
}

// waitForEvent waits until a ticket has an event of the given type or subtype.
func (in *installation) waitForEvent(ctx context.Context, id, event string) error {
	return waitFor(ctx, "the event "+event+" of "+id, func() (bool, error) {
		events, err := in.request(ctx, http.MethodGet, "/v1/tickets/"+id+"/events", "", "", http.StatusOK)
		return strings.Contains(events, `"`+event+`"`), err
	})
}
