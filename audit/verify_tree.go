package audit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

// checkpointReader reads the bundle's valid checkpoints, smallest first.
type checkpointReader struct {
	v     *verification
	lines *lines
	size  int64
	at    string
	name  int // the generation of the log's name
	// pinned means that a checkpoint so far was signed by the pinned key itself, and not by a former key.
	pinned bool
}

// next returns nil after the last.
func (s *checkpointReader) next() (*Checkpoint, string, error) {
	for {
		line, err := s.lines.next()
		if errors.Is(err, io.EOF) {
			return nil, "", nil
		}
		if err != nil {
			return nil, "", err
		}
		row, c, err := readCheckpoint(line, s.v.c.Key)
		if err != nil {
			s.v.found(Finding{Class: ClassCheckpoint, Entry: new(s.size), Until: new(max(row.Size, s.size)), Detail: err.Error()})
			continue
		}
		pinned := s.v.c.Key.signedItself(row.Note)
		switch {
		case s.pinned && !pinned:
			s.v.found(Finding{Class: ClassCheckpoint, Entry: new(s.size), Until: new(max(c.Size, s.size)), Detail: fmt.Sprintf(
				"the checkpoint of %d entries is signed by a key that had been replaced", c.Size)})
			continue
		case !s.v.hadName(c.Origin) || Generation(c.Origin) < s.name:
			s.v.found(Finding{Class: ClassCheckpoint, Entry: new(s.size), Until: new(max(c.Size, s.size)), Detail: fmt.Sprintf(
				"the checkpoint of %d entries is for %s, but no continuation leads to that name", c.Size, c.Origin)})
			continue
		case c.Size <= s.size || row.At < s.at:
			s.v.found(Finding{Class: ClassCheckpoint, Entry: new(c.Size), Until: new(max(c.Size, s.size)), Detail: fmt.Sprintf(
				"the checkpoint of %d entries follows one of %d: size and time must not decrease", c.Size, s.size)})
			continue
		case row.PrevSize != s.size && !s.v.b.pruned():
			s.v.found(Finding{Class: ClassCheckpointGone, Entry: new(s.size), Until: new(c.Size), Detail: fmt.Sprintf(
				"the checkpoint of %d entries follows one of %d, which is missing", c.Size, row.PrevSize)})
		}
		s.size, s.at, s.name = c.Size, row.At, Generation(c.Origin)
		s.pinned = pinned
		return &c, row.At, nil
	}
}

// checkTree compares the log's root with every checkpoint.
func (v *verification) checkTree(ctx context.Context) error {
	external := slices.SortedFunc(slices.Values(v.c.Checkpoints), func(a, b Checkpoint) int { return cmp.Compare(a.Size, b.Size) })
	signed := &checkpointReader{v: v, lines: v.b.lines(checkpointsPart)}
	next, at, err := signed.next()
	if err != nil {
		return err
	}
	var t Tree
	good := true
	err = v.b.eachSubtree(func(s subtree) error {
		if _, kept := v.entries[s.hash]; kept && !v.b.pruned() {
			v.entries[s.hash] = t.Size()
		}
		t.add(s)
		if t.Size()%(1<<16) == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		inBundle := next != nil && next.Size == t.Size()
		for ; len(external) > 0 && external[0].Size <= t.Size(); external = external[1:] {
			mayBePruned := next != nil && v.b.pruned()
			v.compareKept(external[0], t, inBundle || mayBePruned, next == nil)
		}
		if !inBundle {
			return nil
		}
		if next.Root == t.Root() {
			v.report.Signed, v.report.SignedAt = next.Size, at
			v.report.Checkpoints++
		} else {
			if good {
				v.found(Finding{Class: ClassTree, Entry: new(v.report.Signed), Until: new(next.Size), Detail: fmt.Sprintf(
					"the log does not match the checkpoint of %d entries", next.Size)})
			}
			good = false
		}
		next, at, err = signed.next()
		return err
	})
	if err != nil {
		return err
	}
	for ; next != nil; next, _, err = signed.next() {
		v.found(Finding{Class: ClassTruncated, Entry: new(v.report.Signed), Until: new(next.Size), Detail: fmt.Sprintf(
			"a checkpoint covers %d entries, but the log has %d", next.Size, t.Size())})
	}
	if signed.size > 0 && !signed.pinned { // a former key may have leaked, so it proves nothing alone
		v.found(Finding{Class: ClassCheckpointGone, Detail: "only a replaced key has signed the log's checkpoints: if the key is new, export the log again"})
	}
	for _, c := range external {
		if v.accountedFor(c) {
			v.report.Lost++
			continue
		}
		v.found(Finding{Class: ClassTruncated, Entry: new(v.report.Signed), Until: new(c.Size), Detail: fmt.Sprintf(
			"the checkpoint that you kept covers %d entries, but the log has %d: %s", c.Size, t.Size(), newerKept)})
	}
	return err
}

// newerKept is the advice for an external checkpoint that may have been copied after the export.
const newerKept = "if it is newer than the bundle, export a new bundle and verify it with this same copy of the checkpoint"

// compareKept compares an external checkpoint with the log at that size. inBundle means that the bundle has a
// checkpoint of the same size, and last that it has none of that size or larger.
func (v *verification) compareKept(c Checkpoint, t Tree, inBundle, last bool) {
	if c.Size == 0 {
		return
	}
	f := Finding{Entry: new(v.agreed), Until: new(c.Size)}
	switch {
	case c.Size < t.Size() && !v.accountedFor(c): // it ends inside a subtree of a pruned bundle
		v.skipped = c.Size
		v.report.Uncompared++
		return
	case c.Root == t.Root() && (inBundle || v.accountedFor(c)):
		v.agreed = c.Size
		v.report.Kept++
		return
	case v.accountedFor(c):
		v.report.Lost++
		return
	case c.Root != t.Root():
		f.Class, f.Detail = ClassFork, fmt.Sprintf("the log does not match the checkpoint of %d entries that you kept", c.Size)
		if !v.hadName(c.Origin) {
			f.Detail += fmt.Sprintf(": it is for %s, a continuation of the log that the bundle does not have; export a new bundle", c.Origin)
		}
	default:
		f.Class, f.Detail = ClassCheckpointGone, fmt.Sprintf("the checkpoint of %d entries that you kept is not among the log's checkpoints", c.Size)
		if last {
			f.Detail += ": " + newerKept
		}
	}
	v.found(f)
}

// readCheckpoint decodes and verifies a checkpoint's line. With an error, row holds what could be decoded.
func readCheckpoint(line []byte, key PublicKey) (row BundleCheckpoint, c Checkpoint, err error) {
	if err = parseLine(line, &row); err != nil {
		return row, c, fmt.Errorf("checkpoints: %w", err)
	}
	if c, err = OpenAnyCheckpoint(row.Note, key); err != nil {
		return row, c, fmt.Errorf("the checkpoint of %d entries: %w", row.Size, err)
	}
	if c.Size != row.Size || !bytes.Equal(c.Root[:], row.Root) {
		return row, c, fmt.Errorf("the columns of the checkpoint of %d entries do not match its note", c.Size)
	}
	return row, c, nil
}
