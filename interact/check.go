package interact

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// The states of a row in [db.SlackCheck].
const (
	RowSelected = "selected"
	RowCleared  = "cleared"
	RowOmitted  = "omitted"
)

// ForeignClick begins the report of a click that came from another app or workspace.
const ForeignClick = "it came from the app"

const checkOver = "This test has ended, or another installation started it. Run countersign slack check again."

// handleCheck handles the button and the dialog of countersign slack check. It only records what arrived, and opens the
// dialog.
func (d *Desk) handleCheck(ctx context.Context, p *interaction) error {
	p.outcome = "checked"
	progress := db.SlackCheck{Click: p.key, User: p.User.ID, Transport: string(p.transport)}
	switch {
	case p.Type == inbound.ViewSubmission:
		progress = db.SlackCheck{User: p.User.ID, Rows: checkRows(p.View)}
	case p.late:
		progress.DialogError = "the service needed more than 3 s for the click"
	}
	running, err := d.store.AdvanceCheck(ctx, p.Handle, progress)
	switch {
	case err != nil:
		return err
	case !running:
		p.userText = checkOver
		return &approvals.Error{Code: approvals.CodeNotFound, Message: checkOver}
	case p.Type == inbound.ViewSubmission || p.late:
		return nil
	}
	return d.outlastAck(ctx, p, d.openCheckDialog)
}

func (d *Desk) openCheckDialog(ctx context.Context, p *interaction) error {
	err := d.c.Client.OpenView(ctx, p.TriggerID, render.CheckDialog(p.Handle))
	progress := db.SlackCheck{Opened: err == nil}
	if failure, ok := errors.AsType[*webapi.Error](err); ok {
		progress.DialogError = failure.Code
	}
	d.advanceCheck(ctx, p.Handle, progress)
	if err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	return nil
}

// advanceCheck records a step whose failure the user need not hear of. The check then times out.
func (d *Desk) advanceCheck(ctx context.Context, handle string, progress db.SlackCheck) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.c.Budget)
	defer cancel()
	if _, err := d.store.AdvanceCheck(ctx, handle, progress); err != nil {
		d.c.Logger.WarnContext(ctx, "cannot record a step of slack check", slog.Any("error", err))
	}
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
