package invariants

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/auditlog"
)

// lastCheckpoints is how many checkpoints are checked. Each covers the whole log before it. Only countersign audit
// verify checks that none is missing.
const lastCheckpoints = 1000

// log recomputes the log's tree and compares it with the last checkpoints.
func (x *checker) log(ctx context.Context) error {
	if x.c.Log.Text == "" {
		return nil
	}
	signed, err := x.checkpoints(ctx)
	if err != nil || len(signed) == 0 {
		return err
	}
	var tree audit.Tree
	size, err := auditlog.NewLog(x.pool, nil).Size(ctx)
	if err != nil {
		return err
	}
	err = auditlog.EachLeaf(ctx, x.pool, size, func(index int64, leaf []byte) error {
		if index != tree.Size() {
			return fmt.Errorf("%w: there is no leaf %d", audit.ErrTree, tree.Size())
		}
		tree.Add(audit.Hash(leaf))
		if len(signed) > 0 && signed[0].Size == tree.Size() {
			if signed[0].Root != tree.Root() {
				x.found(Forged, "", "the log does not match the checkpoint of %d entries", signed[0].Size)
			}
			signed = signed[1:]
		}
		return nil
	})
	switch {
	case errors.Is(err, audit.ErrTree):
		x.found(Forged, "", "%v", err)
	case err != nil:
		return err
	case len(signed) > 0:
		x.found(Forged, "", "a checkpoint covers %d entries, but the log has %d", signed[0].Size, size)
	}
	return nil
}

// checkpoints returns the last validly signed checkpoints, smallest first, and reports the others.
func (x *checker) checkpoints(ctx context.Context) (out []audit.Checkpoint, err error) {
	err = x.inSnapshot(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT size, note FROM audit_checkpoints ORDER BY size DESC LIMIT $1`, lastCheckpoints)
		if err != nil {
			return err
		}
		var size int64
		var note string
		_, err = pgx.ForEachRow(rows, []any{&size, &note}, func() error {
			if c, ok := x.signed(note, size); ok {
				out = append(out, c)
			} else {
				x.found(Forged, "", "the checkpoint of %d entries is not signed by the key of the log", size)
			}
			return nil
		})
		return err
	})
	slices.Reverse(out)
	return out, err
}

func (x *checker) signed(note string, size int64) (audit.Checkpoint, bool) {
	c, err := audit.OpenAnyCheckpoint(note, x.c.Log)
	return c, err == nil && c.Size == size
}
