package slack

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"

	"countersign/db/slackstate"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

// Kind is the type of a Slack request.
type Kind string

const (
	// KindInteraction is a click, or a modal that was submitted or closed.
	KindInteraction Kind = "interaction"
	// KindCommand is a slash command.
	KindCommand Kind = "command"
	// KindEvent is an Events API event.
	KindEvent Kind = "event"
)

// Transport is how a request arrived.
type Transport string

const (
	// TransportHTTP is a signed HTTP request.
	TransportHTTP Transport = "http"
	// TransportSocket is a Socket Mode envelope. The connection is authenticated, so envelopes are not signed.
	TransportSocket Transport = "socket"
)

// Envelope is an authenticated Slack request.
type Envelope struct {
	Kind      Kind
	Transport Transport
	// Key is the same in every delivery of the request: [inbound.ReplayKey] over HTTP, and the envelope id over a socket.
	// Events are deduplicated by their event id instead.
	Key string
	// Body is the raw body over HTTP, and the payload of the envelope over a socket.
	Body []byte
}

// Ack is the response that Slack must get within 3 s.
type Ack struct {
	// Status is the HTTP status: 200, 400 for a malformed request, 401 for a replay, or 503 if the user must try again.
	// Over a socket, every status except 503 is acknowledged.
	Status int
	// Body is JSON for Slack, nil for none.
	Body []byte
}

// request is a parsed envelope.
type request struct {
	Envelope
	key         string
	interaction inbound.Interaction
	command     inbound.Command
	event       inbound.Event
}

// parseEnvelope parses an envelope. Every error wraps [inbound.ErrMalformed].
func parseEnvelope(e Envelope) (r request, err error) {
	r = request{Envelope: e, key: e.Key}
	switch {
	case e.Kind == KindInteraction && e.Transport == TransportSocket:
		r.interaction, err = inbound.ParseInteractionJSON(e.Body)
	case e.Kind == KindInteraction:
		r.interaction, err = inbound.ParseInteraction(e.Body)
	case e.Kind == KindCommand && e.Transport == TransportSocket:
		r.command, err = inbound.ParseCommandJSON(e.Body)
	case e.Kind == KindCommand:
		r.command, err = inbound.ParseCommand(e.Body)
	case e.Kind == KindEvent:
		r.event, err = inbound.ParseEvent(e.Body)
	default:
		err = fmt.Errorf("%w: an unknown kind of envelope", inbound.ErrMalformed)
	}
	return r, err
}

// inbound returns the row to store for the request. An event has the same key on both transports. Other requests are
// deduplicated per transport.
func (r request) inbound() slackstate.Inbound {
	name := string(r.Kind) + "\n" + string(r.Transport) + "\n" + r.Key
	if r.Kind == KindEvent && r.event.ID != "" {
		name = string(r.Kind) + "\n" + r.event.ID
	}
	sum := sha256.Sum256([]byte(name))
	return slackstate.Inbound{Key: hex.EncodeToString(sum[:]), Kind: string(r.Kind), Transport: string(r.Transport), Body: r.Body}
}

// Handle stores an authenticated request, processes it once, and returns the response for Slack. Processing continues
// if the client disconnects. A request that cannot be finished in time is acknowledged anyway, and [Desk.Work] finishes
// it.
func (d *Desk) Handle(ctx context.Context, e Envelope) Ack {
	r, err := parseEnvelope(e)
	if err != nil {
		d.c.Logger.WarnContext(ctx, "unreadable Slack request", slog.String("kind", string(e.Kind)), slog.Any("error", err))
		return Ack{Status: http.StatusBadRequest}
	}
	if r.event.Kind == inbound.EventURLVerification {
		return Ack{Status: http.StatusOK, Body: challenge(r.event.Challenge)}
	}
	if r.interaction.ActionID == render.ActionSelect {
		if r.interaction.Handle != "" { // only the dialog of slack check has one here
			d.advanceCheck(ctx, r.interaction.Handle, slackstate.Check{Toggled: true})
		}
		return Ack{Status: http.StatusOK} // a checkbox counts only when its list is submitted
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.c.Budget)
	defer cancel()
	working, stop := context.WithTimeout(ctx, d.c.Budget*3/5)
	defer stop()
	in := r.inbound()
	r.key = in.Key
	fresh, err := d.store.TakeInbound(working, in)
	switch {
	case err != nil:
		d.c.Logger.ErrorContext(ctx, "cannot store a Slack request", slog.String("kind", string(e.Kind)), slog.Any("error", err))
		return Ack{Status: http.StatusServiceUnavailable}
	case !fresh:
		return d.handleDuplicate(ctx, r)
	}
	return d.process(ctx, working, r)
}

// handleDuplicate responds to a duplicate. Slack redelivers events, and a socket is authenticated, so those are
// acknowledged. Any other duplicate is a replay.
func (d *Desk) handleDuplicate(ctx context.Context, r request) Ack {
	if r.Kind == KindEvent || r.Transport == TransportSocket {
		return Ack{Status: http.StatusOK}
	}
	d.warnOfForgery(ctx, errReplayed)
	return Ack{Status: http.StatusUnauthorized}
}

// process handles a stored request and returns the response for Slack. working bounds the handling, and ctx also bounds
// the reply to the user.
func (d *Desk) process(ctx, working context.Context, r request) Ack {
	switch r.Kind {
	case KindCommand:
		message, outcome, err := d.command(working, r)
		if err != nil {
			d.logUnfinished(ctx, r, err)
			return Ack{Status: http.StatusOK, Body: ephemeral(stillChecking)}
		}
		d.markDone(ctx, r, outcome)
		if outcome == outcomeOpened {
			return Ack{Status: http.StatusOK}
		}
		return Ack{Status: http.StatusOK, Body: ephemeralMessage(message)}
	case KindEvent:
		outcome, err := d.event(working, r)
		if err != nil {
			d.logUnfinished(ctx, r, err)
			return Ack{Status: http.StatusOK}
		}
		d.markDone(ctx, r, outcome)
		return Ack{Status: http.StatusOK}
	case KindInteraction:
	}
	in := &interaction{Interaction: r.interaction, key: r.key, transport: r.Transport}
	err := d.handleInteraction(working, in)
	if in.Type == inbound.ViewSubmission {
		return d.ackModal(ctx, r, in, err)
	}
	return d.ackClick(ctx, r, in, err)
}

// markDone marks a request as done and logs it. If the write fails, the request is processed again, which at worst
// repeats a reply.
func (d *Desk) markDone(ctx context.Context, r request, outcome string, attrs ...slog.Attr) {
	if err := d.store.FinishInbound(ctx, r.key, outcome); err != nil {
		d.c.Logger.ErrorContext(ctx, "cannot mark a Slack request as done", slog.Any("error", err))
	}
	d.logRequest(ctx, r, outcome, attrs...)
}

// logRequest writes the log line of a finished request.
func (d *Desk) logRequest(ctx context.Context, r request, outcome string, attrs ...slog.Attr) {
	d.c.Logger.LogAttrs(ctx, slog.LevelInfo, "slack request", append([]slog.Attr{
		slog.String("kind", string(r.Kind)), slog.String("transport", string(r.Transport)), slog.String("outcome", outcome),
	}, attrs...)...)
}

// logUnfinished logs that a request is left to [Desk.Work].
func (d *Desk) logUnfinished(ctx context.Context, r request, err error) {
	d.c.Logger.WarnContext(ctx, "a Slack request is not finished yet and will be retried", slog.String("kind", string(r.Kind)),
		slog.String("transport", string(r.Transport)), slog.Any("error", err))
}
