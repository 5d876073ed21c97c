package slack

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"countersign/api/actions/refusal"
	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/call/describe"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// The states of a row in [slackstate.Check].
const (
	RowSelected = render.CheckSelected
	RowCleared  = render.CheckCleared
	RowOmitted  = render.CheckOmitted
)

// ForeignClick begins the report of a click that came from another app or workspace.
const ForeignClick = "it came from the app"

const checkOver = "This test has ended, or another installation started it. Run countersign slack check again."

// handleCheck handles the button and the dialogs of countersign slack check. It only records what arrived, and shows the
// next dialog.
func (d *Desk) handleCheck(ctx context.Context, in *interaction) error {
	in.outcome = "checked"
	check, err := d.store.SlackCheck(ctx, in.Handle)
	if err != nil {
		return err
	}
	running, err := d.store.AdvanceCheck(ctx, in.Handle, d.checkStep(ctx, in, check))
	switch {
	case err != nil:
		return err
	case !running:
		in.next = nil
		in.userText = checkOver
		return &approvals.Error{Code: approvals.CodeNotFound, Message: checkOver}
	case in.Type == inbound.ViewSubmission || in.late:
		return nil
	}
	return d.outlastAck(ctx, in, func(ctx context.Context, in *interaction) error {
		err := d.openCheckDialog(ctx, in)
		if err == nil && check.Full {
			d.respondForCheck(ctx, in)
		}
		return err
	})
}

// checkStep returns what an interaction adds to a check. It sets the dialog that replaces a submitted one.
func (d *Desk) checkStep(ctx context.Context, in *interaction, check slackstate.Check) slackstate.Check {
	switch {
	case in.action() == render.CallbackCheckForm:
		in.userText = render.CheckLastSteps
		in.next = new(render.Notice(in.userText))
		return slackstate.Check{Inputs: checkInputs(in.Interaction)}
	case in.Type == inbound.ViewSubmission:
		step := slackstate.Check{User: in.User.ID, Rows: checkRows(in.View), Refusal: d.checkRefusal(ctx, in)}
		if check.Full && !in.late && render.CheckFollowed(step.Rows, check.Toggled) {
			step.LargeView = in.key
			in.next = new(render.CheckLargeView(in.key))
		}
		return step
	}
	step := slackstate.Check{Click: in.key, User: in.User.ID, Transport: string(in.transport)}
	if in.late {
		step.DialogError = "the service needed more than 3 s for the click"
	}
	return step
}

// checkRefusal says why the user's click on a real card would not count, or returns "".
func (d *Desk) checkRefusal(ctx context.Context, in *interaction) string {
	trial := *in // the check itself refuses no one
	if err := d.resolveUser(ctx, &trial, FreshNeed{Groups: in.config.UserGroups()}); err != nil {
		return "Slack did not describe the account in time, so this is not certain. Run the check again."
	}
	if trial.refusal != nil {
		return strings.TrimSpace(describe.Capital(trial.refusal.Message) + ". " + trial.advice)
	}
	if why := trial.dir.Inactive[trial.actor.Name]; why != "" {
		return describe.Capital(why) + "."
	}
	return refusal.NeverAsked(trial.config, trial.actor.Name)
}

func (d *Desk) respondForCheck(ctx context.Context, in *interaction) {
	err := d.c.Client.Respond(ctx, in.ResponseURL, "This is a test reply that only you see. The reason for a refused click appears like this.")
	step := slackstate.Check{Responded: err == nil}
	if err != nil {
		step.ResponseError = err.Error()
	}
	d.advanceCheck(ctx, in.Handle, step)
}

func (d *Desk) openCheckDialog(ctx context.Context, in *interaction) error {
	err := d.c.Client.OpenView(ctx, in.TriggerID, render.CheckDialog(in.Handle))
	progress := slackstate.Check{Opened: err == nil}
	if failure, ok := errors.AsType[*webapi.Error](err); ok {
		progress.DialogError = failure.Code
	}
	d.advanceCheck(ctx, in.Handle, progress)
	if err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	return nil
}

// advanceCheck records a step whose failure the user need not hear of. The check then times out.
func (d *Desk) advanceCheck(ctx context.Context, handle string, progress slackstate.Check) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.c.Budget)
	defer cancel()
	if _, err := d.store.AdvanceCheck(ctx, handle, progress); err != nil {
		d.c.Logger.WarnContext(ctx, "cannot record a step of slack check", slog.Any("error", err))
	}
}

// advanceFullChecks is advanceCheck for a request that has no handle.
func (d *Desk) advanceFullChecks(ctx context.Context, user string, progress slackstate.Check) {
	if err := d.store.AdvanceFullChecks(ctx, user, progress); err != nil {
		d.c.Logger.WarnContext(ctx, "cannot record a step of slack check", slog.Any("error", err))
	}
}

// checkInputs returns the state of each of [render.CheckFields]. It keeps nothing that was typed.
func checkInputs(submitted inbound.Interaction) (states []string) {
	values, lost := submitted.Entered()
	for _, f := range render.CheckFields {
		switch value := values[f.Name]; {
		case slices.Contains(lost, f.Name):
			states = append(states, render.CheckOmitted)
		case value == "":
			states = append(states, render.CheckCleared)
		case f.Default != "" && value != f.Default:
			states = append(states, render.CheckAltered)
		default:
			states = append(states, render.CheckSelected)
		}
	}
	return states
}

func checkRows(view inbound.ModalState) (rows []string) {
	for _, block := range render.CheckRows {
		switch {
		case slices.Contains(view.Omitted, block):
			rows = append(rows, RowOmitted)
		case view.State[block][render.ActionSelect] != "":
			rows = append(rows, RowSelected)
		default:
			rows = append(rows, RowCleared)
		}
	}
	return rows
}
