package doctor

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/execution"
)

// checkKillSwitch reports whether calls are halted, and whether the queue's state contradicts the signed events.
func (d *doctor) checkKillSwitch(ctx context.Context, pool *pgxpool.Pool) {
	keys, err := service.LoadAuditKeys(ctx, d.config, d.data.Dir)
	if err != nil { // serve would not start either
		d.warn("cannot check whether calls are halted without the audit keys: "+err.Error(), "set audit.event_key")
		return
	}
	found, err := execution.ReadSwitch(ctx, pool, keys.EventKeys, keys.LogKey)
	if err != nil {
		d.fail("cannot check whether calls are halted: "+err.Error(), "")
		return
	}
	const resume = "an operator can resume calls with countersign resume, or in the console, under System"
	halted, who := found.Last.Type == execution.CallsHalted, found.Last.Actor.Name+" at "+found.Last.At.Format(time.RFC3339)
	switch {
	case found.Flaw != "":
		d.fail("calls are halted, and the record of the halt cannot be verified: "+strings.TrimPrefix(found.Forbids().Error(), execution.ErrHalted.Error()+"; "),
			"the database was modified outside the service: find out by whom; then "+resume)
	case halted && !found.Queue:
		d.fail("calls were halted by "+who+", and their queue was resumed in the database without a signed event",
			"find out who wrote to river_queue; "+resume)
	case halted:
		d.warn("calls were halted by "+who, resume)
	case found.Queue:
		d.warn("calls are halted: their queue was paused in the database without a signed event", resume)
	}
}
