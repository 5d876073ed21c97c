package auditlog

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// No machine can read another's checkpoint file, so they learn about each other in audit_publications. That needs no table
// of its own, because audit continue must also work on the schema of an earlier release.

// FileCheckpoint is the last checkpoint that was published in any file.
type FileCheckpoint struct {
	// Size is 0 if there is none.
	Size int64
	// Files names the files that have it.
	Files []string
	// SignedAt is when it was signed, and ReadAt when it was read. Both come from the database's clock.
	SignedAt, ReadAt time.Time
}

// LastInFile reads the last checkpoint that was published in any file.
func (l *Log) LastInFile(ctx context.Context) (c FileCheckpoint, err error) {
	err = l.pool.QueryRow(ctx, `SELECT coalesce(c.size, 0),
			ARRAY(SELECT sink FROM audit_publications WHERE sink LIKE 'file %' AND size >= c.size ORDER BY at DESC LIMIT 3),
			coalesce(c.at, 'epoch'), clock_timestamp()
		FROM (SELECT) one LEFT JOIN audit_checkpoints c ON c.size = (SELECT size FROM audit_publications WHERE sink = 'acknowledged')`,
	).Scan(&c.Size, &c.Files, &c.SignedAt, &c.ReadAt)
	return c, err
}

// sharedPrefix starts the key of a row that holds a shared checkpoint. The rest of the key is the signed note.
const sharedPrefix = "checkpoint "

// ShareCheckpoint stores the signed checkpoint of this machine's file, so that another machine can account for it.
func (l *Log) ShareCheckpoint(ctx context.Context, note string, size int64) error {
	_, err := l.pool.Exec(ctx, `INSERT INTO audit_publications (sink, size) VALUES ($1, $2) ON CONFLICT DO NOTHING`, sharedPrefix+note, size)
	return err
}

// SharedCheckpoints returns the latest notes that were shared. The caller must verify their signatures.
func (l *Log) SharedCheckpoints(ctx context.Context) ([]string, error) {
	rows, err := l.pool.Query(ctx, `SELECT sink FROM audit_publications WHERE starts_with(sink, $1) ORDER BY at DESC LIMIT 1000`, sharedPrefix)
	if err != nil {
		return nil, err
	}
	notes, err := pgx.CollectRows(rows, pgx.RowTo[string])
	for i := range notes {
		notes[i] = strings.TrimPrefix(notes[i], sharedPrefix)
	}
	return notes, err
}
