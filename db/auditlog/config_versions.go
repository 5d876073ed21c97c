package auditlog

import (
	"context"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// NoteConfigVersion stores a version of the configuration, and appends an event of type typ that names it by its digest.
// settings is the version's canonical JSON, and data has the other fields of the event.
func (s *Store) NoteConfigVersion(ctx context.Context, typ string, actor approvals.Actor, settings []byte, data map[string]any) error {
	version := audit.VersionDigest(settings)
	fields := map[string]any{"version": version}
	maps.Copy(fields, data)
	return pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			// The event comes first: its lock on the stream keeps retention from deleting this version meanwhile.
			if err := AppendEvent(ctx, s, tx, audit.ConfigStream, typ, actor, fields); err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, `INSERT INTO config_versions (version, settings) VALUES ($1, $2) ON CONFLICT DO NOTHING`, version, settings); err != nil {
				return fmt.Errorf("store a version of the configuration: %w", err)
			}
			return nil
		})
	}))
}

// NoteGroupMembers records the members of a group that has a Slack user group.
func (s *Store) NoteGroupMembers(ctx context.Context, group string, members audit.GroupMembers) error {
	by := approvals.Actor{Kind: approvals.ActorWorker, Name: "directory", Via: "job"}
	return s.NoteServiceEvent(ctx, audit.GroupPrefix+group, audit.TypeGroupChanged, by, members)
}
