package ledger

import (
	"context"
	"errors"
	"fmt"

	"countersign/audit"
	"countersign/db/auditlog"
)

// Doubt is the error for a log that contradicts its signed or published checkpoints.
type Doubt struct{ Why string }

// Error describes the contradiction.
func (d *Doubt) Error() string { return d.Why }

func doubt(format string, args ...any) error { return &Doubt{Why: fmt.Sprintf(format, args...)} }

// Compare checks the log against the last checkpoint in the file, as the signer does before it
// signs. It needs only the log's public key, and writes nothing. published is false if the file
// has no checkpoint. A contradiction is a [*Doubt].
func Compare(ctx context.Context, log *auditlog.Log, file *File, key audit.PublicKey) (published bool, err error) {
	c := comparer{log: log, file: file, public: key}
	outside, published, err := c.lastPublished(ctx)
	if err != nil || !published {
		return false, err
	}
	_, err = c.comparePublished(ctx, outside, true)
	return true, err
}

// comparer compares the log in the database with its checkpoints. It only reads.
type comparer struct {
	log    *auditlog.Log
	file   *File // may be nil
	public audit.PublicKey
	signed audit.Checkpoint // the last checkpoint that this process signed, stored or not
}

// lastPublished reads the last published checkpoint. It first reads the log's former keys, which a comparison needs.
func (c *comparer) lastPublished(ctx context.Context) (audit.Checkpoint, bool, error) {
	notes, err := c.log.Continuations(ctx)
	if err != nil {
		return audit.Checkpoint{}, false, err
	}
	c.public = c.public.WithFormer(notes)
	if c.file == nil {
		return audit.Checkpoint{}, false, nil
	}
	return c.file.Last(c.public)
}

// standing is how a published checkpoint relates to the log in the database.
type standing int

const (
	// unpublished means that there is no checkpoint.
	unpublished standing = iota
	// contained means that the log extends the checkpoint.
	contained
	// accounted means that the log lacks the checkpoint, and that a continuation records this.
	accounted
	// unaccounted means that the log lacks the checkpoint. An operator has accepted the loss, but did not know this much of it.
	unaccounted
)

// comparison is the log in the database, and how the last checkpoint in this machine's file relates to it.
type comparison struct {
	names    names
	last     signedCheckpoint // the last stored checkpoint
	now      audit.Checkpoint // the log as it is
	outside  audit.Checkpoint
	standing standing
}

// comparePublished checks the log against itself and against the published checkpoint.
func (c *comparer) comparePublished(ctx context.Context, outside audit.Checkpoint, published bool) (found comparison, err error) {
	found.outside = outside
	if found.names, err = c.readNames(ctx); err != nil {
		return found, err
	}
	if found.last, found.now, err = c.compare(ctx, found.names.current); err != nil || !published {
		return found, err
	}
	found.standing, err = c.standingOf(ctx, outside, found)
	return found, err
}

// standingOf relates a published checkpoint to the log. A loss that no operator has accepted is a *Doubt.
func (c *comparer) standingOf(ctx context.Context, outside audit.Checkpoint, log comparison) (standing, error) {
	name := log.names.current
	if audit.Generation(outside.Origin) > audit.Generation(name) {
		return unpublished, doubt("a checkpoint of %s was published, but the database only has %s: the database is older than that checkpoint", outside.Origin, name)
	}
	var err error
	if outside.Size > log.last.Size {
		err = doubt("a checkpoint over %d events was published, but the database's latest covers %d: the database is "+
			"older than that checkpoint, or was altered", outside.Size, log.last.Size)
	} else {
		err = c.extends(ctx, outside, log.now, "published") // a continuation changes the name, and keeps the tree
	}
	if err == nil {
		return contained, nil
	}
	if _, lost := errors.AsType[*Doubt](err); !lost || audit.Generation(outside.Origin) == audit.Generation(name) {
		return unpublished, err
	}
	switch {
	case log.names.accountsFor(outside):
		return accounted, nil
	case log.names.ending(outside.Origin).By != bySigner:
		return unaccounted, nil
	}
	return unpublished, doubt("the log was continued as %s without accounting for the %d events published as %s", name, outside.Size, outside.Origin)
}

// signedCheckpoint is a checkpoint with its signed note.
type signedCheckpoint struct {
	audit.Checkpoint
	note string
}

// compare reads the last stored checkpoint and the current log. It checks that the log starts
// with the checkpoint's tree, and that the leaves added since lead to the current tree.
func (c *comparer) compare(ctx context.Context, origin string) (last signedCheckpoint, now audit.Checkpoint, err error) {
	now.Origin = origin
	stored, err := c.log.LastCheckpoint(ctx)
	if err != nil {
		return last, now, err
	}
	if stored.Size > 0 {
		last.Checkpoint, err = audit.OpenAnyCheckpoint(stored.Note, c.public)
		if err != nil {
			return last, now, doubt("the checkpoint over %d events in the database is not signed by %s", stored.Size, c.public.ID)
		}
		last.note = stored.Note
		if last.Size != stored.Size || string(last.Root[:]) != string(stored.Root) {
			return last, now, doubt("the columns of the checkpoint over %d events do not match its note", stored.Size)
		}
	}
	now.Size, err = c.log.Size(ctx)
	if err != nil {
		return last, now, err
	}
	now.Size = min(now.Size, last.Size+maxGrowth)
	if now.Size < last.Size {
		return last, now, doubt("a checkpoint over %d events was signed, and the log has %d", last.Size, now.Size)
	}
	edge, err := audit.ReadEdge(last.Size, c.log.Tiles(ctx))
	if err == nil && last.Size > 0 && edge.Root() != last.Root {
		err = doubt("the first %d events of the log are not those that were signed", last.Size)
	}
	if err == nil {
		err = c.log.Leaves(ctx, last.Size, now.Size, edge.Append)
	}
	if err != nil {
		return last, now, asDoubt(err)
	}
	now.Root = edge.Root()
	tiles, err := audit.ReadEdge(now.Size, c.log.Tiles(ctx))
	if err == nil && tiles.Root() != now.Root {
		err = doubt("the tree over %d events does not match its leaves", now.Size)
	}
	if err != nil {
		return last, now, asDoubt(err)
	}
	if c.signed.Origin != origin {
		return last, now, nil
	}
	return last, now, c.extends(ctx, c.signed, now, "signed by this process")
}

// asDoubt turns an inconsistent tree into a *Doubt.
func asDoubt(err error) error {
	if errors.Is(err, audit.ErrTree) {
		return doubt("%v", err)
	}
	return err
}

func (c *comparer) extends(ctx context.Context, older, now audit.Checkpoint, what string) error {
	err := audit.CheckExtends(older, now, c.log.Tiles(ctx))
	if errors.Is(err, audit.ErrTree) {
		return doubt("the log does not continue the checkpoint over %d events that was %s: %v", older.Size, what, err)
	}
	return err
}
