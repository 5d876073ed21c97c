// Package form reads what a person has entered in a form's field. Slack, the console and policy tests all use it. It is pure.
package form

import (
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"countersign/internal/text/plural"
)

// Type is the kind of value that a field takes.
type Type string

// The types of field.
const (
	Text    Type = "text"
	Integer Type = "integer"
	Money   Type = "money"
	Choice  Type = "choice"
	Boolean Type = "boolean"
	Date    Type = "date"
)

// Unit is how a call carries an amount of money.
type Unit string

// The units, for an amount of 12.50. The configuration's "minor" is the zero value, so that it changes no digest.
const (
	Minor   Unit = ""        // the number 1250
	Major   Unit = "major"   // the number 12.50
	Decimal Unit = "decimal" // the text "12.50"
)

// MaxText is the most characters that Slack lets a person type into one input.
const MaxText = 3000

// Field is one input of a form.
type Field struct {
	Name, Label string
	Type        Type
	Optional    bool `json:",omitempty"`
	// Pattern is a regular expression that must match all of a text, or "".
	Pattern string `json:",omitempty"`
	// Min and Max bound an integer, or money in major units. Each is a decimal number, or "".
	Min, Max string `json:",omitempty"`
	// Currency is the code of money, and Decimals the digits of its minor unit.
	Currency string `json:",omitempty"`
	Decimals int    `json:",omitempty"`
	Unit     Unit   `json:",omitempty"`
	// Options are the values of a choice. Labels has the label of each, or is nil if all are their own labels.
	Options []string `json:",omitempty"`
	Labels  []string `json:",omitempty"`
	// Help is the operator's hint, or "".
	Help string `json:",omitempty"`
	// Lines is set for a text of several lines.
	Lines bool `json:",omitempty"`
	// Default prefills a new form. It is a text from [Field.Read], or "".
	Default string `json:",omitempty"`
}

// Option is a value that a person can pick.
type Option struct{ Value, Label string }

// Choices lists what a choice or a boolean offers. A boolean is not a checkbox, so that no answer is taken for "No".
func (f Field) Choices() (out []Option) {
	if f.Type == Boolean {
		return []Option{{"true", "Yes"}, {"false", "No"}}
	}
	for i, value := range f.Options {
		option := Option{value, value}
		if f.Labels != nil {
			option.Label = f.Labels[i]
		}
		out = append(out, option)
	}
	return out
}

// Caption is the label, with the currency of money.
func (f Field) Caption() string {
	if f.Currency == "" {
		return f.Label
	}
	return f.Label + " (" + f.Currency + ")"
}

// Multiline reports whether the input takes several lines.
func (f Field) Multiline() bool { return f.Lines }

// Hint has the operator's hint and the bounds of a number, or is "".
func (f Field) Hint() string {
	help, bounds := f.Help, f.bounds()
	if help == "" || bounds == "" {
		return help + bounds
	}
	return strings.TrimSuffix(help, ".") + ". " + bounds
}

func (f Field) bounds() string {
	switch {
	case f.Min != "" && f.Max != "":
		return "From " + f.Min + " to " + f.Max + "."
	case f.Min != "":
		return "At least " + f.Min + "."
	case f.Max != "":
		return "At most " + f.Max + "."
	}
	return ""
}

// Shown returns a text from [Field.Read] as people read it.
func (f Field) Shown(text string) string {
	if text == "" {
		return "(empty)"
	}
	for _, o := range f.Choices() {
		if o.Value == text {
			return o.Label
		}
	}
	return text
}

// Read returns the value of what a person has entered, as a string, an int64, a [json.Number] or a bool. It is nil for an
// empty optional field. text is the value's plain spelling, which reads the same again. An error is a sentence for the person.
func (f Field) Read(entered string) (value any, text string, err error) {
	text = trim(entered)
	if f.Lines {
		text = trimLines(lineEnds.Replace(entered))
	}
	switch {
	case text == "" && f.Optional:
		return nil, "", nil
	case text == "":
		return nil, "", mistake("This field is required.")
	case !utf8.ValidString(text) || strings.ContainsRune(text, 0):
		return nil, "", mistake("This has a character that cannot be sent.")
	case utf8.RuneCountInString(text) > MaxText:
		return nil, "", mistake("This is longer than %d characters.", MaxText)
	}
	switch f.Type {
	case Integer, Money:
		return f.readNumber(plainDigits(text))
	case Choice, Boolean:
		return f.readChoice(text)
	case Date:
		text = plainDigits(text)
		if _, err := time.Parse(time.DateOnly, text); err != nil {
			return nil, "", mistake("Enter a date such as 2027-03-31.")
		}
	case Text:
		if f.Pattern != "" && !f.matches(text) {
			return nil, "", f.mismatch()
		}
	}
	return text, text, nil
}

// mismatch is the mistake of a text that does not match the pattern. Few people can read a pattern, so the hint comes first.
func (f Field) mismatch() error {
	if f.Help != "" {
		return mistake("This is not in the expected format. %s", f.Help)
	}
	return mistake("This must match the pattern %s.", f.Pattern)
}

// readChoice finds an option by its value, or else by its label.
func (f Field) readChoice(text string) (any, string, error) {
	same := func(name string) bool {
		return trim(name) == text || f.Type == Boolean && strings.EqualFold(name, text)
	}
	options := f.Choices()
	i := slices.IndexFunc(options, func(o Option) bool { return same(o.Value) })
	if i < 0 {
		i = slices.IndexFunc(options, func(o Option) bool { return same(o.Label) })
	}
	if i < 0 {
		return nil, "", mistake("Choose one of the options.")
	}
	value := options[i].Value
	if f.Type == Boolean {
		return value == "true", value, nil
	}
	return value, value, nil
}

// matches reports whether the pattern matches all of a text. In a text of several lines, a dot also matches a line end.
func (f Field) matches(text string) bool {
	pattern := f.Pattern
	if f.Lines {
		pattern = "(?s)" + pattern
	}
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return false
	}
	compiled.Longest()
	return compiled.FindString(text) == text
}

// readNumber returns an integer, or money in its unit.
func (f Field) readNumber(entered string) (any, string, error) {
	amount, err := f.parseAmount(entered)
	if err != nil {
		return nil, "", err
	}
	unit := strings.TrimSuffix(" "+f.Currency, " ")
	low, hasMin := new(big.Rat).SetString(f.Min)
	high, hasMax := new(big.Rat).SetString(f.Max)
	minor := new(big.Rat).Mul(amount, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(f.Decimals)), nil)))
	switch {
	case !minor.IsInt() && f.Decimals == 0:
		return nil, "", mistake("Enter a whole number.")
	case !minor.IsInt():
		return nil, "", mistake("Enter at most %s.", plural.Count(f.Decimals, "decimal place", "decimal places"))
	case hasMin && amount.Cmp(low) < 0:
		return nil, "", mistake("Enter at least %s%s.", f.Min, unit)
	case hasMax && amount.Cmp(high) > 0:
		return nil, "", mistake("Enter at most %s%s.", f.Max, unit)
	case !hasMin && f.Type == Money && amount.Sign() <= 0:
		return nil, "", mistake("Enter an amount above zero.")
	case !minor.Num().IsInt64():
		return nil, "", mistake("This number is too large.")
	}
	text := amount.FloatString(f.Decimals)
	switch f.Unit {
	case Major:
		return json.Number(text), text, nil
	case Decimal:
		return text, text, nil
	case Minor:
	}
	return minor.Num().Int64(), text, nil
}

func mistake(format string, args ...any) error { return fmt.Errorf(format, args...) }
