package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/api/slack"
	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

const (
	// showingFor is how long Slack may take to apply an acknowledgement. replaceEvery is the pause between two looks at it.
	showingFor, replaceEvery = 8 * time.Second, 500 * time.Millisecond
	// answeringFor is how long a step of the service may take, if it needs no person.
	answeringFor = 20 * time.Second
)

// fullSteps are the steps that --full adds after the first dialog.
func (c *slackCheck) fullSteps() []checkStep {
	return []checkStep{
		{"large ack", c.replaceLargeView},
		{"form", c.awaitForm},
		{"response_url", c.awaitResponse},
		{"home", c.awaitHome},
		{"command", c.awaitCommand},
	}
}

// requireSlackEverywhere fails if a process without Slack could receive a request of the full check.
func (c *slackCheck) requireSlackEverywhere(ctx context.Context) {
	running, err := execution.Processes(ctx, c.pool)
	var current []string
	if err == nil {
		current, err = slackstate.Checkers(ctx, c.pool)
	}
	if err != nil {
		c.failRead(err)
		return
	}
	for _, p := range running {
		if !slices.Contains(current, p.ID) {
			c.fail(fmt.Sprintf("process %d on %s (version %s) runs without Slack, so it cannot take part in --full", p.PID, p.Host, p.Version),
				"configure Slack there or stop it, or leave out --full")
		}
	}
}

// replaceLargeView shows the form. That works only if Slack has applied the large acknowledgement, which names the view.
func (c *slackCheck) replaceLargeView(ctx context.Context) {
	progress, err := slackstate.ReadCheck(ctx, c.pool, c.handle)
	if err != nil {
		c.failRead(err)
		return
	}
	if progress.LargeView == "" {
		c.fail("the service needed more than 3 s for the dialog", dialogAdvice(""))
		return
	}
	c.poll(ctx, min(c.timeout, showingFor), func() bool {
		sleep.For(ctx, replaceEvery)
		err = webapi.UpdateExternalView(ctx, c.client, progress.LargeView, render.CheckForm(c.handle))
		return err == nil || webapi.BlocksRejected(err)
	})
	switch {
	case ctx.Err() != nil:
	case err == nil:
		c.ok("an acknowledgement of 19 kB updated the dialog")
	case errorCode(err) == "not_found":
		c.fail("Slack dropped an acknowledgement of 19 kB, or you closed the dialog. Long replies to /approvals would be lost too", c.largeAckAdvice())
	case webapi.BlocksRejected(err):
		c.fail("Slack rejected the form: "+errorCode(err), rejectedAdvice)
	default:
		c.fail("cannot show the form: "+err.Error(), remedy(err, "try again"))
	}
}

func (c *slackCheck) largeAckAdvice() string {
	if c.socketMode() {
		return "check that no proxy splits or limits WebSocket frames. If none does, set slack.mode to http, and please report this as a bug"
	}
	return "check that the proxy in front of the service passes on whole responses within 3 s"
}

func (c *slackCheck) awaitForm(ctx context.Context) {
	c.progress("Fill in the form, and submit it.")
	progress, arrived := c.await(ctx, c.timeout, func(p slackstate.Check) bool { return p.Inputs != nil })
	if !arrived {
		c.failUnlessEnded(ctx, "the form was not submitted within "+c.timeout.String(), "run this again, and submit the form that follows the first dialog")
		return
	}
	labels := make(map[string][]string) // by state
	for i, f := range render.CheckFields[:min(len(progress.Inputs), len(render.CheckFields))] {
		labels[progress.Inputs[i]] = append(labels[progress.Inputs[i]], f.Label)
	}
	switch {
	case labels[render.CheckCleared] != nil:
		c.fail("the form arrived without the value of: "+strings.Join(labels[render.CheckCleared], ", "), rejectedAdvice)
	case labels[render.CheckOmitted] != nil:
		c.warn("Slack left out the prefilled input, so a person may have to enter a form's defaults again", "please report this as a bug")
	case labels[render.CheckAltered] != nil:
		c.warn("the prefilled text arrived with another value", "if you did not change it, please report this as a bug")
	default:
		c.ok("the form arrived with its prefilled text, typed text, option and date")
	}
}

func (c *slackCheck) awaitResponse(ctx context.Context) {
	progress, arrived := c.await(ctx, answeringFor, func(p slackstate.Check) bool { return p.Responded || p.ResponseError != "" })
	switch {
	case !arrived:
		c.failUnlessEnded(ctx, "the service has not reported its reply to the click", "read its log, and run this again")
	case progress.Responded:
		c.ok("Slack took a reply to the click that only " + c.user + " sees")
	default:
		c.fail("the service cannot reply to a click, so approvers would not hear why theirs was refused: "+progress.ResponseError,
			"let the service reach hooks.slack.com. If Slack uses another host, add it to slack.response_hosts")
	}
}

func (c *slackCheck) awaitHome(ctx context.Context) {
	c.progress("Close the dialog, and open the app's Home tab. If it is open, switch to Messages and back.")
	if _, opened := c.await(ctx, c.timeout, func(p slackstate.Check) bool { return p.HomeOpened }); !opened {
		advice := "if you opened it, turn on Event Subscriptions in the app's settings, and subscribe to the bot event app_home_opened"
		if !c.socketMode() {
			advice += ", with the verified Request URL " + c.config.Server.PublicURL + slack.PathEvents
		}
		c.failUnlessEnded(ctx, fmt.Sprintf("no event said that %s opened the Home tab within %s", c.user, c.timeout),
			advice+". If the app has no Home tab, turn it on under App Home")
		return
	}
	if _, published := c.await(ctx, min(c.timeout, answeringFor), func(p slackstate.Check) bool { return p.HomePublished }); !published {
		c.failUnlessEnded(ctx, "the event arrived, but the Home tab was not published", "turn on the Home Tab under App Home in the app's settings. The service's log has Slack's error")
		return
	}
	c.ok("the event arrived, and the Home tab was published")
}

func (c *slackCheck) awaitCommand(ctx context.Context) {
	c.progress(fmt.Sprintf("In %s, type /approvals, or the name that you gave that command.", c.channel))
	progress, arrived := c.await(ctx, c.timeout, func(p slackstate.Check) bool { return p.Command != "" })
	if arrived {
		c.ok("the service received " + progress.Command)
		return
	}
	advice := "Slack gives a command to the app that was installed last. If another app replied, rename this app's command under Slash Commands in its settings. " +
		"If Slack does not know the command, add it there"
	if !c.socketMode() {
		advice += ". Its Request URL is " + c.config.Server.PublicURL + slack.PathCommands
	}
	c.failUnlessEnded(ctx, fmt.Sprintf("no slash command of %s reached the service within %s", c.user, c.timeout), advice)
}

// failUnlessEnded reports a timeout, unless the wait ended with another failure or an interrupt.
func (c *slackCheck) failUnlessEnded(ctx context.Context, what, do string) {
	if c.result() == nil && ctx.Err() == nil {
		c.fail(what, do)
	}
}
