package auditlog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/pg"
)

// Leaves calls each with the leaf hashes in [from, to), in order. A gap is an error.
func (l *Log) Leaves(ctx context.Context, from, to int64, each func(audit.Hash)) error {
	rows, err := l.pool.Query(ctx, `SELECT leaf_index, hash FROM audit_leaves WHERE leaf_index >= $1 AND leaf_index < $2 ORDER BY leaf_index`, from, to)
	if err != nil {
		return pg.Classify(fmt.Errorf("read leaves: %w", err))
	}
	next := from
	var index int64
	var hash []byte
	_, err = pgx.ForEachRow(rows, []any{&index, &hash}, func() error {
		if index != next || len(hash) != len(audit.Hash{}) {
			return fmt.Errorf("%w: there is no leaf %d", audit.ErrTree, next)
		}
		next++
		each(audit.Hash(hash))
		return nil
	})
	if err == nil && next != to {
		err = fmt.Errorf("%w: there is no leaf %d", audit.ErrTree, next)
	}
	if errors.Is(err, audit.ErrTree) {
		return err
	}
	return pg.Classify(err)
}

// tileWidth is the number of hashes in a full tile. leafPageSize is how many leaves one query reads.
const (
	tileWidth    = 256
	leafPageSize = 80 * tileWidth
)

// EachLeaf calls each with the leaf hashes before index to, in order. The hashes of tickets that retention deleted come
// from the tiles. Any other missing leaf is skipped, and left for the verifier to report.
func EachLeaf(ctx context.Context, q pg.Querier, to int64, each func(index int64, hash []byte) error) error {
	r := leafReader{q: q}
	for from := int64(0); from < to; {
		hashes, err := r.page(ctx, from, min(from+leafPageSize, to))
		if err != nil {
			return pg.Classify(fmt.Errorf("read leaves: %w", err))
		}
		found := false
		for i, hash := range hashes {
			if hash == nil {
				continue
			}
			found = true
			if err := each(from+int64(i), hash); err != nil {
				return err
			}
		}
		if from += int64(len(hashes)); found {
			continue
		}
		if from, err = r.next(ctx, from, to); err != nil { // skip the gap, which an attacker can make arbitrarily large
			return pg.Classify(fmt.Errorf("read leaves: %w", err))
		}
	}
	return nil
}

// leafReader reads the log a page at a time.
type leafReader struct {
	q pg.Querier
	// deleted has the sorted, inclusive ranges of leaves that retention deleted.
	deleted [][2]int64
}

// page reads the hashes in [from, to). A missing one is nil.
func (r *leafReader) page(ctx context.Context, from, to int64) ([][]byte, error) {
	rows, err := r.q.Query(ctx, `SELECT leaf_index, hash FROM audit_leaves WHERE leaf_index >= $1 AND leaf_index < $2`, from, to)
	if err != nil {
		return nil, err
	}
	out := make([][]byte, to-from)
	var index int64
	var hash []byte
	tag, err := pgx.ForEachRow(rows, []any{&index, &hash}, func() error {
		out[index-from], hash = hash, nil
		return nil
	})
	if err != nil || tag.RowsAffected() == to-from {
		return out, err
	}
	return out, r.fillFromTiles(ctx, from, out)
}

// fillFromTiles takes the hashes of leaves that retention deleted from the tiles.
func (r *leafReader) fillFromTiles(ctx context.Context, from int64, hashes [][]byte) error {
	for i, hash := range hashes {
		if hash == nil && !r.isDeleted(from+int64(i)) { // retention may have run since the ranges were read
			var err error
			r.deleted, err = deletedRanges(ctx, r.q)
			if err != nil {
				return err
			}
			break
		}
	}
	var ids []audit.TileID
	for n := from / tileWidth; n*tileWidth < from+int64(len(hashes)); n++ {
		ids = append(ids, audit.TileID{N: n})
	}
	tiles, err := ReadTiles(ctx, r.q, ids)
	if err != nil {
		return err
	}
	for i, hash := range hashes {
		at := from + int64(i)
		tile, begin := tiles[at/tileWidth-ids[0].N].Hashes, int(at%tileWidth)*len(audit.Hash{})
		if hash == nil && r.isDeleted(at) && begin+len(audit.Hash{}) <= len(tile) {
			hashes[i] = tile[begin : begin+len(audit.Hash{})]
		}
	}
	return nil
}

func (r *leafReader) isDeleted(index int64) bool {
	after, found := slices.BinarySearchFunc(r.deleted, index, func(e [2]int64, index int64) int { return cmp.Compare(e[0], index) })
	inEarlierRange := after > 0 && index <= r.deleted[after-1][1]
	return found || inEarlierRange
}

// next returns the index of the first leaf at or after from, or to if there is none.
func (r *leafReader) next(ctx context.Context, from, to int64) (int64, error) {
	rows, err := r.q.Query(ctx, `SELECT coalesce(min(leaf_index), $2) FROM audit_leaves WHERE leaf_index >= $1`, from, to)
	if err != nil {
		return 0, err
	}
	return pgx.CollectExactlyOneRow(rows, pgx.RowTo[int64])
}

// deletedRanges returns the sorted leaf ranges that retention events list. It does not verify those events; an audit
// does.
func deletedRanges(ctx context.Context, q pg.Querier) (out [][2]int64, err error) {
	rows, err := q.Query(ctx, `SELECT canon FROM service_events WHERE stream = $1 AND type = $2`, audit.Stream, audit.TypeRetained)
	if err != nil {
		return nil, err
	}
	var canon []byte
	_, err = pgx.ForEachRow(rows, []any{&canon}, func() error {
		var retained audit.Retained
		if r, err := audit.ParseRecord(canon); err == nil && json.Unmarshal(r.Data, &retained) == nil {
			out = append(out, retained.Entries...)
		}
		return nil
	})
	slices.SortFunc(out, func(a, b [2]int64) int { return cmp.Compare(a[0], b[0]) })
	return out, err
}
