package doctor

import (
	"context"
	"errors"

	"countersign/cmd/countersign/internal/logkey"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/auditlog"
)

// checkLogKey fails if the configured key cannot continue the log. Other checks report keys and tables that cannot be read.
func (d *doctor) checkLogKey(ctx context.Context, log *auditlog.Log) {
	keys, err := service.LoadAuditKeys(ctx, d.config, d.data.Dir)
	if err == nil && keys.LogKey.Text != "" && errors.Is(logkey.Check(ctx, log, keys.LogKey), logkey.ErrOtherKey) {
		d.fail(logkey.ErrOtherKey.Error(), logkey.Remedy)
	}
}
