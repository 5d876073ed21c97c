package doctor

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/execution"
	"countersign/db/pgadmin"
)

// checkConnections compares the connections that the running processes may open with what the server offers. With
// none running, it checks for one.
func (d *doctor) checkConnections(ctx context.Context, pool *pgxpool.Pool) {
	config := pool.Config().ConnConfig
	supply, err := pgadmin.QuerySupply(ctx, config)
	if err != nil {
		d.fail("cannot count the database's connections: "+oneLine(err), connectAdvice(err))
		return
	}
	running, _ := execution.Processes(ctx, pool) // checkProcesses reports a failure
	processes, each := max(len(running), 1), service.ConnectionLimit(d.config, supply)
	need, have, setting := processes*each, supply.Limit-supply.Others, supply.Setting
	if supply.Pooled && need <= have {
		have, setting = supply.Ours+pgadmin.MeasurePool(ctx, config, need-supply.Ours), "the pooler's pool size"
	}
	demand := fmt.Sprintf("the service may open %d connections", need)
	if processes > 1 {
		demand += fmt.Sprintf(" (%d processes with %d each)", processes, each)
	}
	switch {
	case have >= need && supply.Pooled:
		d.ok(demand + ", and the pooler serves that many in session mode")
	case have >= need:
		d.ok(fmt.Sprintf("%s, and %s allows %d", demand, setting, have))
	case have/processes >= pgadmin.Min:
		d.fail(fmt.Sprintf("%s, but %s allows only %d", demand, setting, have),
			fmt.Sprintf("set database.max_connections to %d or less, or raise %s", have/processes, setting))
	default:
		d.fail(fmt.Sprintf("%s, but %s allows only %d", demand, setting, have),
			fmt.Sprintf("raise %s: each process needs at least %d connections", setting, pgadmin.Min))
	}
}
