package service

import (
	"context"
	"log/slog"

	"countersign/audit"
	"countersign/db"
	"countersign/internal/history"
	"countersign/policy"
)

// versionRecorder stores each version of the configuration that this process uses. It never delays a reload for the
// database: a version that cannot be written now is written later. One goroutine uses it at a time.
type versionRecorder struct {
	store *db.Store
	// key makes the fingerprints of secrets.
	key []byte
	log *slog.Logger

	// settings are those of the version in force.
	settings []byte
	// pending are the events that are not written yet, oldest first.
	pending []versionEvent
}

type versionEvent struct {
	typ      string
	settings []byte
	data     map[string]any
}

// loaded queues the event for the configuration that the process starts with.
func (v *versionRecorder) loaded(config *policy.Config, files []string) {
	v.settings = config.Settings(v.key)
	v.pending = append(v.pending, versionEvent{configLoaded, v.settings, map[string]any{"policy": config.Digest, "files": files}})
}

// reloaded queues the event for a reload, and returns what changed. data has the event's other fields.
func (v *versionRecorder) reloaded(config *policy.Config, data map[string]any) (history.Summary, error) {
	settings := config.Settings(v.key)
	changes, err := history.Compare(v.settings, settings)
	if err != nil {
		return nil, err
	}
	summary := history.Summarize(changes)
	data["policy"], data["changes"] = config.Digest, summary.String()
	v.settings, v.pending = settings, append(v.pending, versionEvent{configReloaded, settings, data})
	return summary, nil
}

// reclaim queues an event for the version in force, if the history still has that of a process which has stopped.
func (v *versionRecorder) reclaim(ctx context.Context, config *policy.Config) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	outdated, err := v.store.VersionOutdated(ctx, audit.VersionDigest(v.settings), db.ProcessSeen)
	if err == nil && outdated && len(v.pending) == 0 { // after an error, the next call checks again
		v.pending = append(v.pending, versionEvent{configReloaded, v.settings, map[string]any{"prompted_by": "an outdated history", "policy": config.Digest}})
	}
}

// flush writes the queued events. After an error, the next call tries again.
func (v *versionRecorder) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	for ; len(v.pending) > 0; v.pending = v.pending[1:] {
		e := v.pending[0]
		if err := v.store.NoteConfigVersion(ctx, e.typ, thisProcess(), e.settings, e.data); err != nil {
			v.log.ErrorContext(ctx, "cannot write a service event to the audit log; trying again", slog.String("type", e.typ), slog.Any("error", err))
			return
		}
	}
}

// summaryAttrs returns one log attribute for each part of a summary.
func summaryAttrs(summary history.Summary) (out []slog.Attr) {
	for _, n := range summary {
		if n.Names == nil {
			out = append(out, slog.Bool(n.What, true))
		} else {
			out = append(out, slog.Any(n.What, n.Names))
		}
	}
	return out
}
