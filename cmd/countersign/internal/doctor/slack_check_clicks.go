package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"countersign/api/slack"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// await polls the check's progress until done returns true. It returns false after a timeout or a reported error.
func (c *slackCheck) await(ctx context.Context, within time.Duration, done func(slackstate.Check) bool) (progress slackstate.Check, arrived bool) {
	var err error
	arrived = c.poll(ctx, within, func() bool {
		progress, err = slackstate.ReadCheck(ctx, c.pool, c.handle)
		return err == nil && done(progress)
	})
	if err != nil && ctx.Err() == nil {
		c.failRead(err)
	}
	return progress, arrived
}

func (c *slackCheck) failRead(err error) {
	c.fail("cannot read the service's database: "+oneLine(err), "run countersign doctor --only database")
}

func (c *slackCheck) awaitClick(ctx context.Context) {
	c.progress(fmt.Sprintf("In %s, press the button on the test card. In the dialog, clear the second row, and submit.", c.channel))
	var refused string
	progress, _ := c.await(ctx, c.timeout, func(p slackstate.Check) bool {
		if reports, err := slackstate.ReadReports(ctx, c.pool); err == nil && reports.Refused.At.After(c.posted) {
			refused = reports.Refused.What
		}
		return p.Click != "" || refused != ""
	})
	switch {
	case c.result() != nil || ctx.Err() != nil:
	case progress.Click != "":
		c.ok(fmt.Sprintf("the service received the click of %s by %s", progress.User, progress.Transport))
	case refused != "":
		c.fail("a request reached the service, which refused it: "+refused, refusedAdvice(refused))
	default:
		c.explainNoClick(ctx)
	}
}

// explainNoClick names the most likely cause of a click that did not arrive.
func (c *slackCheck) explainNoClick(ctx context.Context) {
	const interactivity = "if you pressed the button, turn on Interactivity under Interactivity & Shortcuts in the app's settings"
	what := "no click reached the service within " + c.timeout.String()
	state, err := readServiceState(ctx, c.pool)
	for _, before := range c.workers {
		reported := func(p execution.Process) bool {
			return p.ID == before.ID && state.Now.Sub(p.SeenAt) < service.HeartbeatInterval*3/2
		}
		if err == nil && !slices.ContainsFunc(state.workers, reported) {
			c.fail(what+", and "+describeWorker(before)+" has stopped or hangs", "restart it, and run this again")
			return
		}
	}
	if c.socketMode() {
		if state.appShared {
			c.fail(what+". "+service.SharedAppEffect, service.SharedAppAdvice)
		} else if err := CheckAppToken(ctx, c.config.Slack, c.config.Slack.AppToken.Reveal()); err != nil {
			c.fail(what+": "+err.Error(), appTokenAdvice(err))
		} else {
			c.fail(what, interactivity+". If it is on, another installation may be connected to this app")
		}
		return
	}
	address := c.config.Server.PublicURL + slack.PathInteractions
	if err := c.callRequestURL(ctx); err != nil {
		c.fail(what+", and the Request URL is unreachable from here too: "+err.Error(),
			"Slack must reach "+address+", the Request URL under Interactivity & Shortcuts in the app's settings: "+c.requestURLAdvice())
		return
	}
	c.fail(what, interactivity+", with the Request URL "+address+". That URL must be reachable from the internet, and Socket Mode must be off")
}

func (c *slackCheck) awaitDialog(ctx context.Context) {
	var repeated string // the click whose dialog must be submitted again
	progress, arrived := c.await(ctx, c.timeout, func(p slackstate.Check) bool {
		if p.Rows != nil && !followed(p) && p.Click != repeated {
			repeated = p.Click
			c.progress("Clear the second row, and leave the first selected. Press the button again.")
		}
		return p.DialogError != "" || followed(p)
	})
	switch {
	case c.result() != nil || ctx.Err() != nil:
	case progress.DialogError != "":
		c.fail("Slack did not open the dialog: "+progress.DialogError, dialogAdvice(progress.DialogError))
	case !arrived && repeated != "":
		c.fail("the dialog arrived, but not with only its second row cleared", "run this again, and clear that row")
	case !arrived:
		c.fail("the dialog was not submitted within "+c.timeout.String(), "if you submitted it, another installation may be connected to this app; run this again")
	case progress.Rows[0] == slack.RowOmitted:
		c.user = progress.User
		c.warn("Slack left the untouched row out of the submitted dialog, so a list counts only the rows that an approver ticks",
			"with batch: true, tell approvers to press Select none and tick each row, or to use the console; please report this as a bug")
	default:
		c.user = progress.User
		c.ok("the dialog opened, and arrived with the second row cleared")
	}
	if c.user != "" && progress.Refusal != "" {
		c.warn(fmt.Sprintf("on a real card, the click of %s would be refused: %q", c.user, progress.Refusal), "if they are to approve, correct that; countersign doctor checks all approvers")
	}
}

func followed(p slackstate.Check) bool { return render.CheckFollowed(p.Rows, p.Toggled) }

func dialogAdvice(code string) string {
	if advice, known := remedies[code]; known {
		return "the running service has this problem, perhaps with other secrets than this command: " + advice
	}
	if code == "invalid_arguments" || code == "invalid_blocks" || code == "view_too_large" {
		return rejectedAdvice
	}
	return "Slack allows 3 s from the click to the dialog: check the load of the service, and its latency to the database and to Slack"
}
