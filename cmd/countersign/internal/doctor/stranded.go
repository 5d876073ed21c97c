package doctor

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/callbacks"
	"countersign/db/execution"
)

// checkWaitingTickets reports how many waiting tickets this configuration would end.
func (d *doctor) checkWaitingTickets(ctx context.Context, pool *pgxpool.Pool) {
	counts, err := execution.CountStranded(ctx, pool, d.config.Upstreams)
	if err != nil {
		d.fail("cannot count the waiting tickets that this configuration would end: "+err.Error(), "")
		return
	}
	if d.checkEditCost(ctx, pool) && len(counts) == 0 {
		d.ok("this configuration would end no waiting ticket")
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		d.warn(fmt.Sprintf("waiting tickets of upstream %s that this configuration would end: %d", name, counts[name]),
			"apply it after they are decided, or have their callers submit them again")
	}
}

// checkAwaitedCallbacks reports how many tickets would lose their callbacks under this configuration.
func (d *doctor) checkAwaitedCallbacks(ctx context.Context, pool *pgxpool.Pool) {
	awaited, err := callbacks.ListAwaited(ctx, pool)
	if err != nil {
		d.warn("cannot count the tickets that await a callback: "+err.Error(), "")
		return
	}
	stranded := map[string]int{}
	var orphaned int
	for _, a := range awaited {
		caller, known := d.config.Caller(a.Caller)
		if !known {
			orphaned += a.Tickets
			continue
		}
		origin, _ := service.CallbackOrigin(d.config, a.URL) // "" if egress refuses it
		if _, listed := caller.Endpoint(origin); listed {
			continue
		}
		if u, err := url.Parse(a.URL); err == nil { // the rest of the URL may hold a token
			stranded[a.Caller+" at "+u.Scheme+"://"+u.Host] += a.Tickets
		}
	}
	if orphaned > 0 {
		d.warn(fmt.Sprintf("tickets whose callbacks would wait, because this configuration lacks their caller: %d", orphaned), "they are given up after a day, unless the edit is undone")
	}
	if len(awaited) > 0 && len(stranded)+orphaned == 0 {
		d.ok("this configuration would strand no callback")
	}
	for _, endpoint := range slices.Sorted(maps.Keys(stranded)) {
		d.warn(fmt.Sprintf("tickets whose callbacks to %s this configuration would give up: %d", endpoint, stranded[endpoint]),
			"keep that origin in the caller's callbacks.origins until they are delivered")
	}
}
