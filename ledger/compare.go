package ledger

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"countersign/audit"
	"countersign/db"
)

// Doubt is the error for a log that contradicts its signed or published checkpoints.
type Doubt struct{ Why string }

// Error describes the contradiction.
func (d *Doubt) Error() string { return d.Why }

func doubt(format string, args ...any) error { return &Doubt{Why: fmt.Sprintf(format, args...)} }

// Compare checks the log against the last checkpoint in the file, as the signer does before it
// signs. It needs only the log's public key, and writes nothing. published is false if the file
// has no checkpoint. A contradiction is a [*Doubt].
func Compare(ctx context.Context, log *db.Log, file *File, key audit.PublicKey) (published bool, err error) {
	c := comparer{log: log, file: file, public: key}
	outside, published, err := c.lastPublished(ctx)
	if err != nil || !published {
		return false, err
	}
	_, _, err = c.comparePublished(ctx, outside, true)
	return true, err
}

// comparer compares the log in the database with its checkpoints. It only reads.
type comparer struct {
	log    *db.Log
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

// comparePublished is compare, and also checks that the log extends the published checkpoint.
func (c *comparer) comparePublished(ctx context.Context, outside audit.Checkpoint, published bool) (last signedCheckpoint, now audit.Checkpoint, err error) {
	origin, err := c.origin(ctx, outside, published)
	if err != nil {
		return last, now, err
	}
	if last, now, err = c.compare(ctx, origin); err != nil || !published || outside.Origin != origin {
		return last, now, err
	}
	if outside.Size > last.Size {
		return last, now, doubt("a checkpoint over %d events was published, but the database's latest covers %d: the database is "+
			"older than that checkpoint, or was altered", outside.Size, last.Size)
	}
	return last, now, c.extends(ctx, outside, now, "published")
}

// origin returns the log's current name. A published name that the database lacks is a contradiction.
func (c *comparer) origin(ctx context.Context, outside audit.Checkpoint, published bool) (string, error) {
	notes, err := c.log.Continuations(ctx)
	if err != nil {
		return "", err
	}
	name, _, _ := strings.Cut(c.public.Text, "+")
	accounted := false
	for _, text := range notes {
		if c.public.IsReplacement(text) {
			continue
		}
		next, err := audit.OpenContinuation(text, c.public)
		if err != nil || !audit.SameLog(next.Origin, name) || audit.Generation(next.Origin) <= audit.Generation(name) {
			return "", doubt("the database holds a continuation of the log that is not signed by the log's key, or is out of place")
		}
		name = next.Origin
		withinKnown := outside.Origin == next.Known.Origin && outside.Size <= next.Known.Size
		accounted = accounted || withinKnown
	}
	if published && !accounted && audit.Generation(outside.Origin) < audit.Generation(name) {
		return "", doubt("the log was continued as %s without accounting for the %d events published as %s", name, outside.Size, outside.Origin)
	}
	if published && audit.Generation(outside.Origin) > audit.Generation(name) {
		return "", doubt("a checkpoint of %s was published, but the database only has %s: the database is older than that checkpoint", outside.Origin, name)
	}
	return name, nil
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
	if older.Origin != now.Origin {
		return nil
	}
	err := audit.CheckExtends(older, now, c.log.Tiles(ctx))
	if errors.Is(err, audit.ErrTree) {
		return doubt("the log does not continue the checkpoint over %d events that was %s: %v", older.Size, what, err)
	}
	return err
}
