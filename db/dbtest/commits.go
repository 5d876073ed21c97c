package dbtest

import (
	"bytes"
	"regexp"
	"sync/atomic"
)

// Commits recognises a COMMIT in the bytes that a client sends on one connection: as a query, or as a prepared
// statement in a pipeline.
type Commits struct{ name atomic.Pointer[[]byte] }

var preparedCommit = regexp.MustCompile("(?s)P....(stmtcache_[0-9a-f]+\x00)commit\x00")

// In reports whether the bytes contain a COMMIT.
func (c *Commits) In(sent []byte) bool {
	if found := preparedCommit.FindSubmatch(sent); found != nil {
		name := bytes.Clone(found[1])
		c.name.Store(&name)
		return false
	}
	if name := c.name.Load(); name != nil && bytes.Contains(sent, *name) {
		return true
	}
	return bytes.Contains(sent, []byte("commit\x00"))
}
