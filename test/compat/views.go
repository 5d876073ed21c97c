package main

import (
	"context"
	"encoding/json"
)

// auditSchema lists the columns and functions of schema audit that the current login may use.
const auditSchema = `
SELECT format('column audit.%s.%s (%s)', table_name, column_name, udt_name)
FROM information_schema.columns WHERE table_schema = 'audit'
UNION ALL
SELECT format('function %s', oid::regprocedure)
FROM pg_proc WHERE pronamespace = 'audit'::regnamespace AND has_function_privilege(oid, 'EXECUTE')
ORDER BY 1`

// checkViews reports what an auditor could read in schema audit before the current migrations and cannot after.
func checkViews(ctx context.Context, b *builds) ([]string, error) {
	dir, err := b.prepare(ctx, "views")
	if err != nil {
		return nil, err
	}
	d, err := newDatabase(ctx, dir, b)
	if err != nil {
		return nil, err
	}
	defer d.stop()
	before, err := query(ctx, d.url("auditor"), auditSchema)
	if err != nil {
		return nil, err
	}
	if err := d.migrate(ctx, b.current); err != nil {
		return nil, err
	}
	after, err := query(ctx, d.url("auditor"), auditSchema)
	if err != nil {
		return nil, err
	}
	return missing(before, after)
}

// viewOrder gives each audit view a stable order.
var viewOrder = map[string]string{
	"tickets": "ticket", "decisions": "ticket, person", "executions": "ticket", "deliveries": "ticket",
	"timeline": "stream, sequence", "approver_load": "person", "access": "record", "approvals": "ticket, person",
	"calls": "ticket", "effects": "ticket", "records": "ticket",
}

// viewSince names the first release whose rows of a view are compared, unless that is 0.1.0.
var viewSince = map[string]string{"access": "0.2.0", "approvals": "0.4.0", "calls": "0.12.0", "effects": "0.12.0", "records": "0.12.0"}

// viewRows returns the rows that an auditor sees, by view, as decoded JSON.
func (d *database) viewRows(ctx context.Context, r release) (map[string]any, error) {
	views := map[string]any{}
	for view, order := range viewOrder {
		if since, ok := viewSince[view]; ok && !r.AtLeast(since) {
			continue
		}
		text, err := query(ctx, d.url("auditor"), "SELECT coalesce(jsonb_agg(v ORDER BY "+order+"), '[]')::text FROM audit."+view+" v")
		if err != nil {
			return nil, err
		}
		var rows any
		if err := json.Unmarshal([]byte(text[0]), &rows); err != nil {
			return nil, err
		}
		views[view] = rows
	}
	return views, nil
}
