package policy

import (
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// maxRevision bounds a revision, in bytes.
const maxRevision = 200

// revision decodes where the configuration came from. A hash that looks like a number stays as it is written.
func (d *decoder) revision(n ast.Node) {
	if _, number := n.(*ast.FloatNode); number {
		d.draft.revision = n.GetToken().Value
		return
	}
	text, ok := d.TextOf(n)
	if !ok {
		return
	}
	if strings.HasPrefix(text, "env:") || strings.HasPrefix(text, "file:") {
		if d.NoSecrets {
			return
		}
		var err error
		if text, err = d.Resolve(text); err != nil {
			d.Problem(d.At(n), "", "%s", err)
			return
		}
	}
	d.draft.revision = strings.TrimSpace(text)
	if len(d.draft.revision) > maxRevision || strings.Contains(d.draft.revision, "\n") {
		d.Problem(d.At(n), "", "revision must be one line of at most %d bytes", maxRevision)
	}
}
