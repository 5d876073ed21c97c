package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/db/pg"
)

// maxFileLag is how far a running signer's file may be behind the file of another. Signers take turns, so one of them
// usually lacks the last checkpoint.
const maxFileLag = 10 * time.Second

// errCannotVouch means that this machine's file would not show whether the database was restored.
var errCannotVouch = errors.New("the database must be compared with its published checkpoints")

// errNoWitness means that Postgres is on a new timeline, and that this process started after the change.
var errNoWitness = fmt.Errorf("%w, and on a new Postgres timeline also by a process that ran through the change. If there is none, "+
	"a failover cannot be told from a point-in-time recovery: run countersign restore --in-place, and follow docs/recovery.md", errCannotVouch)

// vouch fails if the database needs a comparison, and this signer has missed its recent checkpoints. A machine that was
// off has also missed any that a restore has removed, so the absence of a contradiction proves nothing.
func (s *Signer) vouch(ctx context.Context, found comparison, needed bool) error {
	if s.c.File == nil {
		return nil
	}
	latest, err := s.c.Log.LastInFile(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", pg.ErrUnavailable, err)
	}
	hasLatest := found.standing == contained && found.outside.Size >= latest.Size
	keptUp := found.standing == contained && latest.SignedAt.Sub(s.comparedAt) <= maxFileLag
	if needed && !hasLatest && !keptUp {
		return cannotVouch(s.c.File, latest.Files)
	}
	s.comparedAt = latest.ReadAt
	return nil
}

func cannotVouch(file *File, others []string) error {
	where := "a machine that has the newest checkpoint file"
	others = slices.DeleteFunc(others, func(name string) bool { return name == file.Name() }) // an earlier machine had this name
	if len(others) > 0 {
		where = "the machine that has " + strings.Join(others, ", or ")
	}
	return fmt.Errorf("%w, but %s lacks the recent ones. Start the service on %s. If that file is lost, treat the database as "+
		"restored: check the upstreams, and run countersign audit continue", errCannotVouch, file.Name(), where)
}
