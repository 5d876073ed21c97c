package doctor

import (
	"context"
	"errors"
	"path/filepath"

	"countersign/cmd/countersign/internal/logkey"
	"countersign/cmd/countersign/internal/service"
	"countersign/db"
)

// checkCheckpointPlace warns if a copy of the embedded database's directory would include the checkpoint file. Putting
// such a copy back goes unnoticed, and sends calls again.
func (d *doctor) checkCheckpointPlace() {
	file := d.config.Audit.Publish.File
	if d.data.Dir == "" || (file != "" && !isInside(d.data.Dir, file)) {
		return
	}
	d.warn("the checkpoint file is in the database's directory, "+d.data.Dir+", so a copy or snapshot takes both back in time, and calls can be sent twice",
		"move the file to another disk, and set audit.publish.file (docs/production.md)")
}

// isInside reports whether a file is below dir, after symbolic links. The file need not exist.
func isInside(dir, file string) bool {
	relative, err := filepath.Rel(resolved(dir), resolved(file))
	return err == nil && filepath.IsLocal(relative)
}

func resolved(path string) string {
	path, _ = filepath.Abs(path) // fails only without a working directory
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}

// checkLogKey fails if the configured key cannot continue the log. Other checks report keys and tables that cannot be read.
func (d *doctor) checkLogKey(ctx context.Context, log *db.Log) {
	keys, err := service.LoadAuditKeys(ctx, d.config, d.data.Dir)
	if err == nil && keys.LogKey.Text != "" && errors.Is(logkey.Check(ctx, log, keys.LogKey), logkey.ErrOtherKey) {
		d.fail(logkey.ErrOtherKey.Error(), logkey.Remedy)
	}
}
