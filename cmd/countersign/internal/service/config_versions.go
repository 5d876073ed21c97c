package service

import (
	"context"
	"log/slog"
	"sync"

	"countersign/audit"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/db/history"
	"countersign/policy"
)

// versionRecorder records each version of the configuration that this process uses, and when the process stops. An event
// that cannot be written now is written later.
type versionRecorder struct {
	store *db.Store
	// process is the ID of this process.
	process string
	// key makes the fingerprints of secrets.
	key []byte
	log *slog.Logger

	mu sync.Mutex
	// settings and policy are those of the version in force.
	settings []byte
	policy   string
	// database is the state that this process last recorded.
	database auditlog.DatabaseState
	// pending are the events that are not written yet, oldest first.
	pending []versionEvent
	// stopped is set once the last event is queued.
	stopped bool
}

type versionEvent struct {
	typ      string
	settings []byte
	data     map[string]any
}

// queue queues an event about the version in force. The caller holds mu.
func (v *versionRecorder) queue(typ string, data map[string]any) {
	if !v.stopped {
		data["process"], data["policy"] = v.process, v.policy
		v.pending = append(v.pending, versionEvent{typ, v.settings, data})
	}
}

// loaded queues the event for the configuration that the process starts with.
func (v *versionRecorder) loaded(ctx context.Context, config *policy.Config, files []string) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	state, err := v.store.CheckHistory(ctx, v.process, auditlog.DatabaseState{}, execution.ProcessSeen)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.settings, v.policy = config.Settings(v.key), config.Digest
	data := map[string]any{"files": files}
	if err == nil { // after an error, confirm records the state
		v.database, data["database"] = *state, state
	}
	v.queue(configLoaded, data)
}

// reloaded queues the event for a reload, and returns what changed. data has the event's other fields.
func (v *versionRecorder) reloaded(config *policy.Config, data map[string]any) (history.Summary, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	settings := config.Settings(v.key)
	changes, err := history.Compare(v.settings, settings)
	if err != nil {
		return nil, err
	}
	summary := history.Summarize(changes)
	data["changes"] = summary.String()
	v.settings, v.policy = settings, config.Digest
	v.queue(configReloaded, data)
	return summary, nil
}

// confirm queues an event for the version in force, if the database may have lost the last one, or if this process was
// taken for stopped. It reports whether it did. Call it before each heartbeat.
func (v *versionRecorder) confirm(ctx context.Context) (queued bool, err error) {
	v.mu.Lock()
	recorded := v.database
	v.mu.Unlock()
	state, err := v.store.CheckHistory(ctx, v.process, recorded, execution.ProcessSeen)
	if state == nil {
		return false, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.database = *state
	v.queue(configReloaded, map[string]any{"prompted_by": "a change of the database", "database": state})
	return true, nil
}

// reclaim queues an event for the version in force, if audit.config_history still ends with that of a process which has
// stopped.
func (v *versionRecorder) reclaim(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	v.mu.Lock()
	defer v.mu.Unlock()
	outdated, err := v.store.VersionOutdated(ctx, audit.VersionDigest(v.settings), execution.ProcessSeen)
	if err == nil && outdated && len(v.pending) == 0 { // after an error, the next call checks again
		v.queue(configReloaded, map[string]any{"prompted_by": "an outdated history"})
	}
}

// unloaded records that the process has stopped.
func (v *versionRecorder) unloaded(ctx context.Context) {
	v.mu.Lock()
	v.queue(audit.TypeConfigUnloaded, map[string]any{})
	v.stopped = true
	v.mu.Unlock()
	v.flush(ctx)
}

// written reports whether every queued event is written.
func (v *versionRecorder) written() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.pending) == 0
}

// flush writes the queued events. After an error, the next call tries again.
func (v *versionRecorder) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	v.mu.Lock()
	defer v.mu.Unlock()
	for ; len(v.pending) > 0; v.pending = v.pending[1:] {
		e := v.pending[0]
		var err error
		if e.typ == audit.TypeConfigUnloaded {
			err = v.store.NoteServiceEvent(ctx, configStream, e.typ, thisProcess(), e.data)
		} else {
			err = v.store.NoteConfigVersion(ctx, e.typ, thisProcess(), e.settings, e.data)
		}
		if err != nil {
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
