package ledger

import (
	"context"
	"slices"
	"strings"

	"countersign/audit"
)

// bySigner is the author of a continuation that no operator asked for. An operator's name always has an @.
const bySigner = "the signer"

// names is the log's current name, and the continuations that led to it.
type names struct {
	current       string
	continuations []audit.Continuation
}

func (c *comparer) readNames(ctx context.Context) (n names, err error) {
	notes, err := c.log.Continuations(ctx)
	if err != nil {
		return n, err
	}
	n.current, _, _ = strings.Cut(c.public.Text, "+")
	for _, text := range notes {
		if c.public.IsReplacement(text) {
			continue
		}
		next, err := audit.OpenContinuation(text, c.public)
		if err != nil || !audit.SameLog(next.Origin, n.current) || audit.Generation(next.Origin) <= audit.Generation(n.current) {
			return n, doubt("the database holds a continuation of the log that is not signed by the log's key, or is out of place")
		}
		n.current, n.continuations = next.Origin, append(n.continuations, next)
	}
	return n, nil
}

// ending returns the continuation that ended a name. The name must be older than the current one.
func (n names) ending(origin string) audit.Continuation {
	i := slices.IndexFunc(n.continuations, func(c audit.Continuation) bool { return audit.Generation(c.Origin) > audit.Generation(origin) })
	if i < 0 {
		return audit.Continuation{By: bySigner}
	}
	return n.continuations[i]
}

// accountsFor reports whether a continuation records the loss of a checkpoint. Auditors apply the same rule.
func (n names) accountsFor(lost audit.Checkpoint) bool {
	wholeNameLost := audit.Generation(lost.Origin) < audit.Generation(n.ending(lost.Origin).Known.Origin)
	return wholeNameLost || slices.ContainsFunc(n.continuations, func(c audit.Continuation) bool {
		return c.Known.Origin == lost.Origin && lost.Size <= c.Known.Size
	})
}
