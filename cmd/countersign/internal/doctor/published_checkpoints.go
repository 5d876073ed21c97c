package doctor

import (
	"context"
	"errors"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/auditlog"
	"countersign/jobs/ledger"
)

// checkPublished compares the database with the last published checkpoint. A restored backup
// is consistent in itself, so only this comparison shows that it is out of date.
func (d *doctor) checkPublished(ctx context.Context, log *auditlog.Log) {
	const skipped = "the database was not compared with published checkpoints: "
	const advice = "set audit.publish.file to the signer's checkpoint file, or to a copy of it"
	d.checkLogKey(ctx, log)
	publish := d.config.Audit.Publish
	if publish.File == "" && d.data.Dir == "" {
		if publish.URL != "" { // checkLog warns if neither is set
			d.warn(skipped+"audit.publish.url cannot be read back", advice)
		}
		return
	}
	keys, err := service.LoadAuditKeys(ctx, d.config, d.data.Dir)
	if err != nil {
		d.fail(skipped+err.Error(), "give the configuration the audit keys that the service has")
		return
	}
	var contradiction *ledger.Doubt
	switch published, err := ledger.Compare(ctx, log, keys.Files.Ledger(), keys.LogKey); {
	case errors.As(err, &contradiction):
		d.fail("the audit log contradicts its checkpoints: "+err.Error(), "calls may have been sent that this database does not know of. "+
			"Restore a newer backup, or start the service, which holds all calls, check the upstreams, and run countersign audit continue")
	case err != nil:
		d.fail(skipped+err.Error(), advice)
	case published:
		d.ok("the audit log contains the last published checkpoint, in " + keys.Files.Used())
	default:
		if size, err := log.Size(ctx); err != nil || size > 0 { // a new installation has published nothing
			d.warn(skipped+keys.Files.Current+" is missing or empty", advice)
		}
	}
}
