package audit

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"slices"

	"golang.org/x/mod/sumdb/tlog"
)

// A pruned bundle holds one ticket. In place of every hash of the log, it has full subtrees that cover the log from
// left to right, and the last checkpoint. Each event of the ticket is a subtree of its own, so the other subtrees are
// the inclusion proofs. A subtree is one byte for its height, and its hash.
const (
	prunedFormat = "countersign-evidence/v2"
	subtreesPart = "subtrees"
	subtreeBytes = 1 + len(Hash{})
	// maxSubtrees bounds the subtrees in memory.
	maxSubtrees = 1 << 20
	// maxHeight keeps the sum of maxSubtrees sizes within an int64.
	maxHeight = 42
)

// ErrPruned means that evidence kept elsewhere cannot be compared with a bundle of one ticket, which lacks most of
// the log's hashes.
var ErrPruned = errors.New("the bundle of one ticket has only a part of the log's hashes")

// subtree is the root over 1<<height entries of the log.
type subtree struct {
	height int
	hash   Hash
}

// Pruned writes the log of the given size in place of calls to [BundleWriter.Leaf]. It proves the given entries.
// A verifier can also compare a checkpoint of any size in sizes.
func (w *BundleWriter) Pruned(size int64, entries, sizes []int64, read ReadTiles) error {
	cuts := map[int64]bool{size: true}
	for _, entry := range entries {
		cuts[entry], cuts[entry+1] = true, true
	}
	for _, at := range sizes {
		cuts[at] = true
	}
	var heights []byte
	var indexes []int64
	for _, cut := range slices.Sorted(maps.Keys(cuts)) {
		for w.leaves < min(cut, size) {
			height := min(bits.TrailingZeros64(uint64(w.leaves)), bits.Len64(uint64(min(cut, size)-w.leaves))-1)              //nolint:gosec // not negative
			heights, indexes = append(heights, byte(height)), append(indexes, tlog.StoredHashIndex(height, w.leaves>>height)) //nolint:gosec // below 64
			w.leaves += 1 << height
		}
	}
	hashes, err := hashReader(read).ReadHashes(indexes)
	if err != nil {
		return fmt.Errorf("prove the events: %w", err)
	}
	var content []byte
	for i, hash := range hashes {
		content = append(append(content, heights[i]), hash[:]...)
	}
	w.pruned = true
	return w.put(subtreesPart+"/00000001.bin", content)
}

// pruned reports whether the bundle has subtrees in place of leaves.
func (b *Bundle) pruned() bool { return b.Manifest.Format == prunedFormat }

// readSubtrees reads the subtrees, which must cover the log exactly.
func (b *Bundle) readSubtrees() error {
	names := b.filesOf(subtreesPart)
	m := b.Manifest
	if _, one := m.ticket(); !one || len(names) != 1 || m.From != m.To || m.Views == 0 || !m.Allowances {
		return fmt.Errorf("%w: its format is for one ticket, with its views and one file of subtrees", ErrBundle)
	}
	c, err := b.open(names[0])
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBundle, err)
	}
	defer c.close() //nolint:errcheck // the file is only read
	if c.size%int64(subtreeBytes) != 0 || c.size > maxSubtrees*int64(subtreeBytes) {
		return fmt.Errorf("%w: %s has %d bytes", ErrBundle, names[0], c.size)
	}
	content, err := io.ReadAll(c.reader())
	if err != nil || int64(len(content)) != c.size {
		return fmt.Errorf("%w: cannot read %s", ErrBundle, names[0])
	}
	b.proven = make(map[int64]Hash)
	var size int64
	for record := range slices.Chunk(content, subtreeBytes) {
		s := subtree{int(record[0]), Hash(record[1:])}
		if s.height > maxHeight || size%(1<<s.height) != 0 {
			return fmt.Errorf("%w: no subtree of height %d starts at entry %d", ErrBundle, s.height, size)
		}
		if s.height == 0 {
			b.proven[size] = s.hash
		}
		b.subtrees, size = append(b.subtrees, s), size+1<<s.height
	}
	if size != b.Manifest.Leaves {
		return fmt.Errorf("%w: hashes of the log are missing", ErrBundle)
	}
	return nil
}

// checkComparable fails if a pruned bundle leaves out what the auditor asked to compare: the newest checkpoint that was
// kept elsewhere, or a receipt of another ticket. Older checkpoints are only counted.
func (v *verification) checkComparable() error {
	if !v.b.pruned() || !v.report.OK() {
		return nil
	}
	for _, k := range v.c.Kept {
		if id, _ := v.b.Manifest.ticket(); id != k.Stream {
			return fmt.Errorf("cannot compare the receipt of %s: %w", k.Stream, ErrPruned)
		}
	}
	if v.skipped > v.agreed {
		return fmt.Errorf("cannot compare the checkpoint of %d entries: %w", v.skipped, ErrPruned)
	}
	return nil
}
