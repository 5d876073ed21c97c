package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/plural"
)

type redeliverCmd struct {
	remoteFlags
	deliveryFlags
	ID string `arg:"" type:"id" optional:"" help:"A delivery, msg_…, or a ticket, tkt_…, for all its deliveries."`
}

// Help is shown below the flags.
func (redeliverCmd) Help() string {
	return `Sends one callback again, or those of a ticket or an endpoint. For a ticket or an endpoint, only
exhausted deliveries are sent, unless --state is given.

  countersign redeliver msg_01jd8xk3r4f6v8w9y0z1a2b3c4
  countersign redeliver --endpoint end_5m1s9k2p3q4r --since 24h

` + remoteHelp
}

// Run redelivers one callback, or those of a ticket or an endpoint.
func (c redeliverCmd) Run(env environment) error {
	if err := c.check(); err != nil {
		return usageError{err}
	}
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	if c.ID != "" && !strings.HasPrefix(c.ID, "tkt_") {
		return c.one(env, remote)
	}
	filter, err := c.filter(env)
	if err != nil {
		return err
	}
	if c.ID != "" {
		filter.Ticket = c.ID
	}
	if filter.Ticket == "" {
		return c.recover(env, remote, filter)
	}
	return c.all(env, remote, filter)
}

// recover starts a redelivery of everything that an endpoint missed, and polls until it ends. The server continues if
// the command is stopped.
func (c redeliverCmd) recover(env environment, remote *client.Client, filter client.DeliveryFilter) error {
	r, err := remote.RecoverEndpoint(env.ctx, filter.Endpoint, filter)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for err == nil && r.State == "running" {
		select {
		case <-tick.C:
			r, err = remote.Recovery(env.ctx, r.ID)
		case <-env.ctx.Done():
			_, err = fmt.Fprintf(env.stderr, "%s continues on the server: %d of %d are requeued.\n", term.Line(r.ID), r.Redelivered, r.Total)
			return err
		}
	}
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return printJSON(env, r.Raw)
	}
	lines := plural.Count(r.Redelivered, "delivery", "deliveries") + " will be sent again\n"
	if r.Refused > 0 {
		lines += plural.Count(r.Refused, "delivery", "deliveries") + " skipped: the attempt limit is reached, or the ticket was shredded\n"
	}
	if r.Reason != "" {
		lines += "It was stopped: " + term.Line(r.Reason) + "\n"
	}
	if r.Total == 0 && len(filter.States) == 0 {
		lines += noneExhausted
	}
	_, err = io.WriteString(env.stdout, lines)
	return err
}

// noneExhausted explains why nothing was redelivered.
const noneExhausted = "No delivery is exhausted. To send pending ones now, add --state pending. To send delivered ones again, add --state delivered.\n"

func (c redeliverCmd) check() error {
	several := c.Endpoint != "" || c.Ticket != "" || len(c.State) > 0 || c.Since != "" || c.Until != ""
	switch {
	case c.ID == "" && c.Endpoint == "" && c.Ticket == "":
		return errors.New("name a delivery or a ticket, or give --endpoint and --since")
	case c.ID != "" && !strings.HasPrefix(c.ID, "tkt_") && several:
		return errors.New("a delivery id cannot be combined with --endpoint, --ticket, --state, --since or --until")
	case c.Endpoint != "" && c.Since == "":
		return errors.New("--endpoint needs --since, such as 24h")
	}
	return nil
}

func (c redeliverCmd) one(env environment, remote *client.Client) error {
	d, err := remote.Redeliver(env.ctx, c.ID)
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return printJSON(env, d.Raw)
	}
	_, err = fmt.Fprintf(env.stdout, "%s  %s, will be sent again\n", term.Line(d.ID), term.Line(d.State))
	return err
}

func (c redeliverCmd) all(env environment, remote *client.Client, filter client.DeliveryFilter) error {
	got, err := remote.RedeliverAll(env.ctx, filter)
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return printJSON(env, got.Raw)
	}
	lines := plural.Count(got.Count, "delivery", "deliveries") + " will be sent again\n"
	for _, p := range got.Problems {
		lines += term.Line(p.ID) + "  not sent again: " + term.Line(withReason(string(p.Code), p.Detail)) + "\n"
	}
	if got.Count == 0 && len(got.Problems) == 0 && len(filter.States) == 0 {
		lines += noneExhausted
	}
	if !got.Complete {
		lines += "There may be more: run the command again.\n"
	}
	if _, err = io.WriteString(env.stdout, lines); err == nil && got.Count == 0 && len(got.Problems) > 0 {
		return errors.New("every delivery was refused")
	}
	return err
}
