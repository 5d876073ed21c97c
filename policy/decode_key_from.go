package policy

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// keyFrom decodes the places where a client may put its key. An entry is one of [preset.KeySources] or a header name.
func (d *decoder) keyFrom(dst *[]string) yamlfile.Field {
	known := append(preset.KeySources(), presetEntry)
	entry := func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		source, isKnown := yamlfile.CanonicalWord(w.Text, known)
		header, misspelled := strings.ToLower(w.Text), phrase.DidYouMean(w.Text, []string{preset.Bearer, preset.Token, preset.Basic, preset.SigV4, presetEntry})
		switch {
		case w.Text == "":
		case isKnown:
			*dst = append(*dst, source)
		case misspelled != "":
			d.Problem(w.At, misspelled, "key_from cannot be %q", phrase.Shorten(w.Text))
		case !headerName.MatchString(header) || strings.Contains(header, "*") || callcheck.Forbidden(header) || slices.Contains(defaultRequestHeaders, header):
			d.Problem(w.At, "name a header of its own, such as x-vault-token, or one of "+strings.Join(known, ", "), "key_from cannot be %q", phrase.Shorten(w.Text))
		default:
			*dst = append(*dst, header)
		}
	}
	return func(n ast.Node) {
		*dst = []string{}
		if seq, ok := n.(*ast.SequenceNode); !ok || len(seq.Values) > 0 {
			d.List("key_from", entry)(n)
		}
	}
}
