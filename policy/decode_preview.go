package policy

import (
	"slices"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

// previewDecoder decodes the preview of one rule.
type previewDecoder struct {
	decoder               *decoder
	at                    yamlfile.Pos
	path                  yamlfile.Word
	ifMatch, fullViewOnly bool
}

func (d *previewDecoder) decode(n ast.Node) {
	d.at, d.ifMatch, d.fullViewOnly = d.decoder.At(n), true, true
	d.decoder.Object(n, "preview", yamlfile.Fields{
		"path": d.decoder.Word(&d.path), "if_match": d.decoder.Boolean(&d.ifMatch), "full_view_only": d.decoder.Boolean(&d.fullViewOnly),
	}, "path")
}

// finish checks the preview against the rest of the rule, and returns it. It returns nil if the rule has none.
func (d *previewDecoder) finish(r *ruleDraft) *Preview {
	if d.at.Src == nil && r.Summary.usesPreview() {
		d.decoder.Problem(r.at, `add preview: {path: "/…"}`, "the summary uses preview, but the rule has none")
	}
	if d.path.Text == "" {
		return nil
	}
	if r.Action != approvals.ActionApprove {
		d.decoder.Problem(d.at, "", "preview applies only to rules with stages")
	}
	route, err := urlpath.Parse(d.path.Text)
	if err != nil {
		d.decoder.Problem(d.path.At, "", "the preview's path is not valid: %s", err)
	}
	if r.path.Text == "" || r.route.IsSet { // otherwise the rule's path is invalid
		d.checkVariables(route, r.route)
	}
	return &Preview{Path: d.path.Text, NoIfMatch: !d.ifMatch, FullViewOnly: d.fullViewOnly, route: route}
}

func (d *previewDecoder) checkVariables(preview, match urlpath.Template) {
	known := match.Variables()
	for _, name := range preview.Variables() {
		switch {
		case !slices.Contains(known, name):
			d.decoder.Problem(d.path.At, phrase.DidYouMean(name, known), "the rule's path has no variable %q", phrase.Shorten(name))
		case preview.IsRest(name) != match.IsRest(name):
			d.decoder.Problem(d.path.At, "", "write the variable %q as in the rule's path, with or without dots", phrase.Shorten(name))
		}
	}
}
