package policy

import (
	"regexp"
	"slices"
	"unicode/utf16"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/cel"
	"countersign/policy/yamlfile"
)

// These limits keep a form, and the list of all forms, within one of Slack's dialogs. Lengths count UTF-16 units.
const (
	maxForms       = 500
	maxFormFields  = 90
	maxFormTitle   = 24
	maxFieldLabel  = 150
	maxOptions     = 100
	maxOptionLabel = 75
	maxOptionValue = 150
	maxFieldHint   = 300
)

// bareResponse matches a part of the response that is named outside {{ }}.
var bareResponse = regexp.MustCompile(`\bresponse\.(body|status|headers)\b`)

type formDraft struct {
	Form
	name, caller, upstream, method, path yamlfile.Word
	users                                []yamlfile.Word
	// uses are the expressions of the call, and constants its texts without one, by place.
	uses      []expressionUse
	constants map[string]string
	// drafts has an entry for each of Fields.
	drafts   []fieldDraft
	resultAt yamlfile.Pos
}

func (d *decoder) form(n ast.Node) {
	f := formDraft{constants: make(map[string]string)}
	var title yamlfile.Word
	names := registry{}
	d.Object(n, "a form", yamlfile.Fields{
		"name":   d.name(&f.name),
		"title":  d.shortText(&title, maxFormTitle),
		"for":    d.Words("for", &f.users),
		"caller": d.Word(&f.caller),
		"fields": d.CappedList("fields", maxFormFields, func(n ast.Node) { d.formField(&f, n, names) }),
		"call":   d.formCall(&f),
		"result": d.WithPos(&f.resultAt, d.formResult(&f.Form)),
	}, "name", "title", "for", "caller", "call")
	f.Name, f.Title, f.For, f.Caller = f.name.Text, title.Text, yamlfile.Texts(f.users), f.caller.Text
	d.draft.forms = append(d.draft.forms, f)
}

// build returns the form of a draft that has passed its checks.
func (f formDraft) build() Form {
	for _, field := range f.Fields {
		if slices.ContainsFunc(f.uses, func(use expressionUse) bool { return use.sends(field.Name) || use.converts(field) }) {
			f.summarized = append(f.summarized, field)
		}
	}
	return f.Form
}

func (d *decoder) formResult(f *Form) yamlfile.Field {
	texts := &summaryDecoder{decoder: d}
	text := func(source *string, dst *textTemplate) yamlfile.Field {
		return func(n ast.Node) {
			if m, ok := n.(*ast.MappingNode); ok && m.IsFlowStyle {
				d.Problem(d.At(n), "put the text in quotes", "YAML reads a text that begins with { as a mapping")
				return
			}
			*source, _ = texts.source(n)
			*dst = texts.template(n, *source, "the text", cel.CompileResult, nil)
			for _, literal := range dst.literals {
				if bare := bareResponse.FindString(literal); bare != "" {
					d.Warn(d.At(n), "put it between {{ and }}", "the text has %q in it, which is shown as it is", bare)
				}
			}
		}
	}
	return func(n ast.Node) {
		d.Object(n, "result", yamlfile.Fields{
			"success":  text(&f.Result.Success, &f.success),
			"failure":  text(&f.Result.Failure, &f.failure),
			"download": d.Boolean(&f.Result.Download),
		})
	}
}

// shortText decodes a line that Slack shows.
func (d *decoder) shortText(dst *yamlfile.Word, most int) yamlfile.Field {
	return func(n ast.Node) {
		d.Word(dst)(n)
		d.WarnCutAtHash(n)
		d.checkFitsSlack(*dst, most)
	}
}

func (d *decoder) checkFitsSlack(w yamlfile.Word, most int) {
	if n := len(utf16.Encode([]rune(w.Text))); n > most {
		d.Problem(w.At, "shorten it", "this text has %d characters, and Slack's dialog has room for %d", n, most)
	}
}
