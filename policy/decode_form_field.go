package policy

import (
	"cmp"
	"math/big"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/form"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// maxDecimals bounds the decimal places of money. With more, ordinary amounts would not fit 64 bits.
const maxDecimals = 9

var (
	fieldNamePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]{0,63}$`)
	currencyPattern  = regexp.MustCompile(`^[A-Za-z]{3}$`)
	boundPattern     = regexp.MustCompile(`^-?(0|[1-9]\d{0,17})(\.\d{1,4})?$`)
)

// fieldDraft has the settings of a field that can be applied only once the form's upstream is known.
type fieldDraft struct {
	// decimalsAt is zero unless the field states its decimal places.
	decimalsAt yamlfile.Pos
	initial    yamlfile.Word
}

func (d *decoder) formField(dst *formDraft, n ast.Node, names registry) {
	var f form.Field
	var draft fieldDraft
	var name, label, kind, pattern, currency, unit, low, high, hint yamlfile.Word
	d.Object(n, "a field", yamlfile.Fields{
		"name":      d.Matching(&name, fieldNamePattern, "the name of a field is 1 to 64 letters, digits and _, and begins with a letter"),
		"label":     d.shortText(&label, maxFieldLabel),
		"type":      d.Choice(&kind, string(form.Text), string(form.Integer), string(form.Money), string(form.Choice), string(form.Boolean), string(form.Date)),
		"optional":  d.Boolean(&f.Optional),
		"pattern":   d.Word(&pattern),
		"currency":  d.Matching(&currency, currencyPattern, "currency must be a code of three letters, such as EUR"),
		"min":       d.bound(&low),
		"max":       d.bound(&high),
		"options":   d.List("options", func(n ast.Node) { d.option(&f, n) }),
		"unit":      d.Choice(&unit, "minor", string(form.Major), string(form.Decimal)),
		"decimals":  d.Number(&f.Decimals, &draft.decimalsAt, 0, maxDecimals),
		"hint":      d.shortText(&hint, maxFieldHint),
		"multiline": d.Boolean(&f.Lines),
		"default":   d.typed(&draft.initial),
	}, "name", "label", "type")
	d.add(names, "the field", name)
	f.Name, f.Label, f.Type, f.Pattern = name.Text, label.Text, form.Type(kind.Text), pattern.Text
	f.Currency, f.Min, f.Max, f.Help = strings.ToUpper(currency.Text), low.Text, high.Text, hint.Text
	if unit.Text != "minor" {
		f.Unit = form.Unit(unit.Text)
	}
	if slices.Equal(f.Labels, f.Options) {
		f.Labels = nil
	}
	if _, err := regexp.Compile(f.Pattern); err != nil {
		d.Problem(pattern.At, "use RE2 syntax", "pattern is not a regular expression")
	}
	if currencyPattern.MatchString(f.Currency) && !cel.KnownCurrency(f.Currency) && draft.decimalsAt.Src == nil {
		d.Warn(currency.At, "correct it, or set decimals", "%s is not a currency of ISO 4217, so its amounts get two decimal places", f.Currency)
	}
	if m, ok := n.(*ast.MappingNode); ok && f.Type != "" {
		d.checkFieldType(f, m)
	}
	dst.Fields = append(dst.Fields, f)
	dst.drafts = append(dst.drafts, draft)
}

// option decodes an option of a choice: a value, or a mapping with a value and a label.
func (d *decoder) option(f *form.Field, n ast.Node) {
	var value, label yamlfile.Word
	if _, labelled := n.(*ast.MappingNode); labelled {
		d.Object(n, "an option", yamlfile.Fields{"value": d.shortText(&value, maxOptionValue), "label": d.Word(&label)}, "value")
	} else {
		d.Word(&value)(n)
	}
	label = cmp.Or(label, value)
	d.checkFitsSlack(label, maxOptionLabel)
	switch {
	case value.Text == "":
		return
	case slices.Contains(f.Options, value.Text):
		d.Problem(value.At, "", "options has %q twice", phrase.Shorten(value.Text))
	case slices.Contains(f.Labels, label.Text):
		d.Problem(label.At, "people could not tell them apart", "two options have the label %q", phrase.Shorten(label.Text))
	case len(f.Options) == maxOptions:
		d.Problem(value.At, "use a text with a pattern", "a menu in Slack has at most %d options", maxOptions)
	}
	f.Options = append(f.Options, value.Text)
	f.Labels = append(f.Labels, label.Text)
}

// typed decodes a value as a person would type it. A number counts as it is written.
func (d *decoder) typed(dst *yamlfile.Word) yamlfile.Field {
	return func(n ast.Node) {
		dst.At = d.At(n)
		if _, number := n.(*ast.FloatNode); number {
			dst.Text = n.GetToken().Value
			return
		}
		dst.Text, _ = d.TextOf(n)
		d.WarnCutAtHash(n)
		if strings.Contains(dst.Text, "{{") {
			d.Problem(dst.At, "put the expression in the call", "a default is a constant")
		}
	}
}

// finishField gives money its decimal places, and checks the default. stripe is set for a call to Stripe.
func (d *decoder) finishField(f *form.Field, draft fieldDraft, stripe bool) {
	if f.Type == form.Money && draft.decimalsAt.Src == nil {
		f.Decimals = cel.DecimalPlaces(f.Currency, stripe && f.Unit == form.Minor)
	}
	if draft.initial.Text == "" {
		return
	}
	var err error
	if _, f.Default, err = f.Read(draft.initial.Text); err != nil {
		d.Problem(draft.initial.At, "", "the field %q refuses its default: %s", f.Name, err)
	}
	if !f.Lines && strings.ContainsAny(f.Default, "\r\n") {
		d.Problem(draft.initial.At, "set multiline: true", "the default has several lines")
	}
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
		{"unit", f.Type == form.Money, false},
		{"decimals", f.Type == form.Money, false},
		{"multiline", f.Type == form.Text, false},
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
