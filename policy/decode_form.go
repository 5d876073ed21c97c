package policy

import (
	"math/big"
	"regexp"
	"strings"
	"unicode/utf16"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/form"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/yamlfile"
)

// These limits keep a form, and the list of all forms, within one of Slack's dialogs. Lengths count UTF-16 units.
const (
	maxForms       = 500
	maxFormFields  = 90
	maxFormTitle   = 24
	maxFieldLabel  = 150
	maxOptions     = 100
	maxOptionLabel = 75
)

var (
	fieldNamePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]{0,63}$`)
	currencyPattern  = regexp.MustCompile(`^[A-Za-z]{3}$`)
	boundPattern     = regexp.MustCompile(`^-?(0|[1-9]\d{0,17})(\.\d{1,4})?$`)
)

type formDraft struct {
	Form
	name, caller, upstream, method, path yamlfile.Word
	users                                []yamlfile.Word
	// uses are the expressions of the call.
	uses []expressionUse
}

func (d *decoder) form(n ast.Node) {
	var f formDraft
	var title yamlfile.Word
	names := registry{}
	d.Object(n, "a form", yamlfile.Fields{
		"name":   d.name(&f.name),
		"title":  d.shortText(&title, maxFormTitle),
		"for":    d.Words("for", &f.users),
		"caller": d.Word(&f.caller),
		"fields": d.CappedList("fields", maxFormFields, func(n ast.Node) { f.Fields = append(f.Fields, d.formField(n, names)) }),
		"call":   d.formCall(&f),
	}, "name", "title", "for", "caller", "call")
	f.Name, f.Title, f.For, f.Caller = f.name.Text, title.Text, yamlfile.Texts(f.users), f.caller.Text
	d.draft.forms = append(d.draft.forms, f)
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

func (d *decoder) formField(n ast.Node, names registry) (f form.Field) {
	var name, label, kind, pattern, currency, low, high yamlfile.Word
	var options []yamlfile.Word
	d.Object(n, "a field", yamlfile.Fields{
		"name":     d.Matching(&name, fieldNamePattern, "the name of a field is 1 to 64 letters, digits and _, and begins with a letter"),
		"label":    d.shortText(&label, maxFieldLabel),
		"type":     d.Choice(&kind, string(form.Text), string(form.Integer), string(form.Money), string(form.Choice), string(form.Boolean), string(form.Date)),
		"optional": d.Boolean(&f.Optional),
		"pattern":  d.Word(&pattern),
		"currency": d.Matching(&currency, currencyPattern, "currency must be a code of three letters, such as EUR"),
		"min":      d.bound(&low),
		"max":      d.bound(&high),
		"options":  d.Words("options", &options),
	}, "name", "label", "type")
	d.add(names, "the field", name)
	f.Name, f.Label, f.Type, f.Pattern = name.Text, label.Text, form.Type(kind.Text), pattern.Text
	f.Currency, f.Min, f.Max, f.Options = strings.ToUpper(currency.Text), low.Text, high.Text, yamlfile.Texts(options)
	if _, err := regexp.Compile(f.Pattern); err != nil {
		d.Problem(pattern.At, "use RE2 syntax", "pattern is not a regular expression")
	}
	if currencyPattern.MatchString(f.Currency) && !cel.KnownCurrency(f.Currency) {
		d.Warn(currency.At, "correct it, or use an integer", "%s is not a currency of ISO 4217, so its amounts are sent in hundredths", f.Currency)
	}
	for i, option := range options {
		d.checkFitsSlack(option, maxOptionLabel)
		if i == maxOptions {
			d.Problem(option.At, "use a text with a pattern", "a menu in Slack has at most %d options", maxOptions)
		}
		if option.Text != strings.TrimSpace(option.Text) {
			d.Problem(option.At, "", "an option cannot begin or end with a space")
		}
	}
	if m, ok := n.(*ast.MappingNode); ok && f.Type != "" {
		d.checkFieldType(f, m)
	}
	return f
}

// checkFieldType reports the settings that a field's type lacks or does not have, and bounds that leave no value.
func (d *decoder) checkFieldType(f form.Field, m *ast.MappingNode) {
	number := f.Type == form.Integer || f.Type == form.Money
	for _, s := range []struct {
		name            string
		applies, needed bool
	}{
		{"pattern", f.Type == form.Text, false},
		{"min", number, false},
		{"max", number, false},
		{"currency", f.Type == form.Money, true},
		{"options", f.Type == form.Choice, true},
	} {
		switch has := yamlfile.HasField(m, s.name); {
		case has && !s.applies:
			d.Problem(d.At(m), "remove it", "a field of type %s has no %s", f.Type, s.name)
		case !has && s.applies && s.needed:
			d.Problem(d.At(m), "", "a field of type %s needs %s", f.Type, s.name)
		}
	}
	low, hasMin := new(big.Rat).SetString(f.Min)
	switch high, hasMax := new(big.Rat).SetString(f.Max); {
	case hasMin && hasMax && low.Cmp(high) > 0:
		d.Problem(d.At(m), "", "min is above max")
	case !hasMin && hasMax && f.Type == form.Money && high.Sign() <= 0:
		d.Problem(d.At(m), "set min", "money must be above zero by default, so this max leaves no amount")
	}
}

// bound decodes a decimal number as it is written, so that no digit is lost.
func (d *decoder) bound(dst *yamlfile.Word) yamlfile.Field {
	return func(n ast.Node) {
		text := strings.ReplaceAll(n.GetToken().Value, "_", "")
		if _, scalar := n.(ast.ScalarNode); !scalar || !boundPattern.MatchString(text) {
			d.Problem(d.At(n), "", "%s must be a number such as 500 or 19.99", d.Label)
			return
		}
		*dst = yamlfile.Word{Text: text, At: d.At(n)}
	}
}
