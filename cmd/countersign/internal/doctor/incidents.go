package doctor

import (
	"context"
	"errors"
	"fmt"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/incidents"
	"countersign/internal/incident"
)

// checkIncidents lists what needs an operator now. An incident fails the command while something still fails.
func (d *doctor) checkIncidents(ctx context.Context) {
	if d.checked("database") && !d.usable {
		return // that area has said why
	}
	pool, err := d.openDatabase(ctx)
	if errors.Is(err, service.ErrNoDatabase) {
		d.warn("there is no database, so the incidents are unknown", "set DATABASE_URL")
		return
	}
	if err == nil {
		defer pool.Close()
		bounded, cancel := context.WithTimeout(ctx, databaseTimeout)
		defer cancel()
		d.incidents, err = incidents.New(pool).Incidents(bounded)
	}
	if err != nil {
		d.fail("cannot list the incidents: "+oneLine(err), "run countersign doctor --only database")
		return
	}
	if len(d.incidents) == 0 {
		d.ok("nothing needs an operator now")
	}
	for _, i := range d.incidents {
		words, level := i.Words(), LevelWarn
		if i.Ongoing() {
			level = LevelFail
		}
		d.put(Finding{
			Level: level, What: fmt.Sprintf("since %s: %s", formatTime(i.Since), words.What), Do: incident.Remedy(i) + " (" + words.Runbook + ")",
			Incident: i.Kind, Since: i.Since.UTC(), Ticket: i.Ticket(),
		})
	}
}

// checkIncidentsWithoutConfig lists the incidents although the configuration is invalid, if it still says where the
// database is. The running service has kept its old configuration.
func (d *doctor) checkIncidentsWithoutConfig(ctx context.Context) {
	from := service.ConfigSource{Path: d.opts.ConfigPath, Getenv: d.opts.Getenv}
	storage, err := from.LoadStorage()
	if err != nil || !d.checked("incidents") {
		return
	}
	d.config, d.area, d.opts.Only = storage.Config, "incidents", []string{"incidents"}
	if d.data, err = service.FindDatabase(ctx, d.opts.DatabaseURL, d.config, d.opts.Getenv); err == nil {
		d.checkIncidents(ctx)
	}
}
