package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

const (
	// startingFor is how long a service may take to start. connectingFor outlasts its pause between attempts to connect.
	startingFor, connectingFor = time.Minute, 35 * time.Second
	checkPoll                  = 100 * time.Millisecond
	// readingFor is how long Slack may take to show a new message in its history.
	readingFor = 4 * time.Second
)

// slackCheck is one run of countersign slack check. Each step reports a line, and the first failure ends the run.
type slackCheck struct {
	*slackChecker
	pool *pgxpool.Pool
	// handle is the value of the card's button. The service records the check's progress under it.
	handle, channel string
	timeout         time.Duration
	full            bool
	card            webapi.Ref
	postID          uuid.UUID
	// posted is the database's time before the card was posted.
	posted time.Time
	// workers were running then.
	workers []execution.Process
	// user has submitted the dialog.
	user string
}

// SlackCheck has the flags of countersign slack check.
type SlackCheck struct {
	// Channel may be "".
	Channel string
	// Timeout bounds each wait for the operator.
	Timeout time.Duration
	Full    bool
}

// checkStep is one step of a check. Its name begins each of its lines.
type checkStep struct {
	name string
	run  func(context.Context)
}

func (c *slackCheck) steps() []checkStep {
	steps := []checkStep{
		{"token", c.checkTokens},
		{"service", c.checkService},
		{"card", c.postCard},
		{"card", c.readBack},
		{"click", c.awaitClick},
		{"dialog", c.awaitDialog},
	}
	if c.full {
		steps = append(steps, c.fullSteps()...)
	}
	return append(steps, checkStep{"update", c.updateCard}, checkStep{"thread", c.reply}, checkStep{"message", c.sendDirect})
}

// CheckSlack posts a test card in a channel, and follows a click and a dialog through the running service. It returns an
// error if a step failed.
func CheckSlack(ctx context.Context, o Options, flags SlackCheck) error {
	d, _ := newDoctor(o)
	switch {
	case d.config == nil:
		return d.result()
	case !d.config.Slack.Configured():
		return errors.New("the configuration has no slack section, so there is nothing to check")
	}
	defer d.close()
	var id [16]byte
	rand.Read(id[:])
	c := &slackCheck{
		slackChecker: &slackChecker{doctor: d}, handle: "h_" + hex.EncodeToString(id[:]), postID: id,
		channel: flags.Channel, timeout: flags.Timeout, full: flags.Full,
	}
	defer c.cleanUp(ctx)
	for _, step := range c.steps() {
		d.area = step.name
		if step.run(ctx); ctx.Err() != nil {
			return errors.New("slack check was interrupted")
		}
		if err := d.result(); err != nil {
			return err
		}
	}
	return nil
}

// cleanUp ends the check. It takes the button off a card whose check has failed.
func (c *slackCheck) cleanUp(ctx context.Context) {
	if c.pool == nil {
		return
	}
	defer c.pool.Close()
	interrupted := ctx.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(5*time.Second))
	defer cancel()
	_ = slackstate.BeginCheck(ctx, c.pool, c.handle, 0) // otherwise it expires
	if c.card.TS != "" && (interrupted || c.result() != nil) {
		_ = c.client.Update(ctx, c.card, c.testCard("", "The test did not pass. The operator's terminal says why.")) // the failure is already reported
	}
}

func (c *slackCheck) checkTokens(ctx context.Context) {
	if c.socketMode() {
		if err := CheckAppToken(ctx, c.config.Slack, c.config.Slack.AppToken.Reveal()); err != nil {
			c.fail("no click can arrive: "+err.Error(), appTokenAdvice(err))
		}
	}
	if x := c.connectSlack(ctx); x != nil {
		c.slackChecker = x
	}
}

// checkService waits until a worker runs and, in Socket Mode, until each worker has connected.
func (c *slackCheck) checkService(ctx context.Context) {
	var state serviceState
	var err error
	started := func() bool {
		if c.pool == nil {
			if c.pool, err = c.openDatabase(ctx); err != nil {
				return false
			}
		}
		state, err = readServiceState(ctx, c.pool)
		return err == nil && len(state.workers) > 0
	}
	if !started() {
		c.progress("waiting for the service to start")
		c.poll(ctx, min(c.timeout, startingFor), started)
	}
	if err == nil && c.socketMode() {
		c.poll(ctx, min(c.timeout, connectingFor), func() bool {
			state, err = readServiceState(ctx, c.pool)
			return err == nil && !slices.ContainsFunc(state.workers, func(p execution.Process) bool { return state.Sockets[p.ID].Open == 0 })
		})
	}
	switch {
	case errors.As(err, new(*pgconn.PgError)):
		c.fail("the service's database is not ready", "see the service's log, or run countersign doctor --only database")
	case err != nil:
		c.fail("cannot read the service's database: "+oneLine(err), "start the service, or run countersign doctor --only database")
	case len(state.workers) == 0:
		c.fail("no worker process is running on this database", "start the service with countersign serve, and run this again")
	default:
		c.posted, c.workers = state.Now, state.workers
		c.checkProcesses(ctx, c.pool)
		c.reportConnections(state)
		if c.full {
			c.requireSlackEverywhere(ctx)
		}
	}
}

// poll calls done until it returns true, and reports whether that happened in time.
func (c *slackCheck) poll(ctx context.Context, within time.Duration, done func() bool) bool {
	waiting, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for !done() {
		if sleep.For(waiting, checkPoll); waiting.Err() != nil {
			return false
		}
	}
	return true
}

var channelID = regexp.MustCompile(`^[CGD][A-Z0-9]+$`)

// findChannel returns the ID of the channel for the card. It returns "" after reporting that there is none.
func (c *slackCheck) findChannel(ctx context.Context) string {
	named, _ := c.namedChannels()
	if c.channel = cmp.Or(c.channel, cmp.Or(named...)); c.channel == "" {
		c.fail("the configuration names no channel", "choose one with --channel")
		return ""
	}
	var listed []webapi.ConversationFacts
	var facts webapi.ConversationFacts
	var err error
	if !channelID.MatchString(c.channel) {
		c.channel = "#" + strings.ToLower(strings.TrimPrefix(c.channel, "#"))
		listed, err = c.joinedChannels(ctx)
	}
	if err == nil {
		facts, err = c.slackChecker.channel(ctx, listed, c.channel)
	}
	if err != nil {
		c.fail("cannot look up "+c.channel+": "+err.Error(), remedy(err, "try again"))
		return ""
	}
	if facts.Name != "" {
		c.channel = "#" + facts.Name
	}
	if c.reportChannel(c.channel, facts); c.result() != nil {
		return ""
	}
	return facts.ID
}

func (c *slackCheck) postCard(ctx context.Context) {
	channel := c.findChannel(ctx)
	if channel == "" {
		return
	}
	begin := slackstate.BeginCheck
	if c.full {
		begin = slackstate.BeginFullCheck
	}
	if err := begin(ctx, c.pool, c.handle, time.Duration(len(c.steps()))*c.timeout+time.Minute); err != nil {
		c.fail("cannot tell the service about the test: "+oneLine(err), "run countersign doctor --only database")
		return
	}
	c.call(ctx, "posted a test card in "+c.channel, func() (err error) {
		c.card, err = c.client.Post(ctx, channel, c.testCard(c.handle, "Press the button. In the dialog, clear the second row, and submit."), webapi.Tracked(c.postID))
		return err
	})
}

func (c *slackCheck) testCard(handle, status string) render.Message {
	return render.CheckCard(handle, status, c.id.UserID, c.posted)
}

// readBack searches for the card, as the service does if the response to a post is lost.
func (c *slackCheck) readBack(ctx context.Context) {
	const effect = "if the response to a post is lost, its card is posted twice"
	if !slices.ContainsFunc(webapi.HistoryScopes(), func(scope string) bool { return slices.Contains(c.id.Scopes, scope) }) {
		return // checkScopes has said so
	}
	var err error
	found := c.poll(ctx, min(c.timeout, deadline.Of(readingFor)), func() (found bool) {
		_, found, err = c.client.FindTracked(ctx, c.card.Channel, "", c.posted.Add(-time.Minute), c.postID)
		if !found && err == nil {
			sleep.For(ctx, deadline.Of(readingFor)/4) // Slack limits these reads
		}
		return found || err != nil
	})
	switch {
	case errorCode(err) == "missing_scope":
		c.ok("the app may not read " + c.channel + ", so " + effect)
	case err != nil:
		c.warn("cannot read the card back: "+err.Error(), remedy(err, "try again"))
	case !found:
		c.warn("the card was not found by its metadata, so "+effect, "please report this as a bug")
	default:
		c.ok("read the card back")
	}
}

func (c *slackCheck) updateCard(ctx context.Context) {
	c.call(ctx, "updated the card", func() error {
		return c.client.Update(ctx, c.card, c.testCard("", "The click and the dialog arrived."))
	})
}

func (c *slackCheck) reply(ctx context.Context) {
	c.call(ctx, "replied in the card's thread", func() error {
		_, err := c.client.Post(ctx, c.card.Channel, render.Saying("This is a test reply. Reminders and questions appear here."), webapi.PostOptions{ThreadTS: c.card.TS})
		return err
	})
}

func (c *slackCheck) sendDirect(ctx context.Context) {
	c.call(ctx, "sent a direct message to "+c.user+". The connection to Slack works", func() error {
		_, err := c.client.Post(ctx, c.user, render.Saying("This is a test message from countersign slack check. The connection to Slack works."), webapi.PostOptions{})
		return err
	})
}

// postRemedies say what to do about the errors of a post or an update.
var postRemedies = map[string]string{
	"not_in_channel": "type /invite @countersign in the channel", "channel_not_found": "type /invite @countersign in the channel",
	"messages_tab_disabled": "turn on the Messages Tab under App Home in the app's settings",
	"restricted_action":     "let the app post, under Posting permissions in the channel's settings",
}

// call makes a call to Slack, and reports done or its failure.
func (c *slackCheck) call(ctx context.Context, done string, call func() error) {
	_, err := webapi.Await(ctx, c.progress, func() (struct{}, error) { return struct{}{}, call() })
	failure, _ := errors.AsType[*webapi.Error](err)
	switch {
	case err == nil:
		c.ok(done)
	case webapi.BlocksRejected(err): // the details can repeat only the test message
		c.fail(strings.TrimSpace("Slack rejected the blocks: "+failure.Code+" "+strings.Join(failure.Details, " ")), rejectedAdvice)
	default:
		c.fail(err.Error(), remedy(err, cmp.Or(postRemedies[errorCode(err)], "try again")))
	}
}
