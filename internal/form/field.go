// Package form reads what a person has entered in a form's field. Slack, the console and policy tests all use it. It is pure.
package form

import (
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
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
	// Options are the values of a choice.
	Options []string `json:",omitempty"`
}

// Option is a value that a person can pick.
type Option struct{ Value, Label string }

// Choices lists what a choice or a boolean offers. A boolean is not a checkbox, so that no answer is taken for "No".
func (f Field) Choices() (out []Option) {
	if f.Type == Boolean {
		return []Option{{"true", "Yes"}, {"false", "No"}}
	}
	for _, value := range f.Options {
		out = append(out, Option{value, value})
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

// Hint says which numbers the field takes, or is "".
func (f Field) Hint() string {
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

// Read returns the value of what a person has entered, as a string, an int64 or a bool. It is nil for an empty optional
// field. text is the value's plain spelling, which reads the same again. An error is a sentence for the person.
func (f Field) Read(entered string) (value any, text string, err error) {
	text = strings.TrimSpace(entered)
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
		return f.readNumber(text)
	case Choice, Boolean:
		if !slices.ContainsFunc(f.Choices(), func(o Option) bool { return o.Value == text }) {
			return nil, "", mistake("Choose one of the options.")
		}
		if f.Type == Boolean {
			return text == "true", text, nil
		}
	case Date:
		if _, err := time.Parse(time.DateOnly, text); err != nil {
			return nil, "", mistake("Enter a date such as 2027-03-31.")
		}
	case Text:
		if f.Pattern != "" && !matchesWhole(f.Pattern, text) {
			return nil, "", mistake("This must match the pattern %s.", f.Pattern)
		}
	}
	return text, text, nil
}

func matchesWhole(pattern, text string) bool {
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return false
	}
	compiled.Longest()
	return compiled.FindString(text) == text
}

// readNumber returns an integer, or money in minor units.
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
		return nil, "", mistake("%s has only %d decimal places.", f.Currency, f.Decimals)
	case hasMin && amount.Cmp(low) < 0:
		return nil, "", mistake("Enter at least %s%s.", f.Min, unit)
	case hasMax && amount.Cmp(high) > 0:
		return nil, "", mistake("Enter at most %s%s.", f.Max, unit)
	case !hasMin && f.Type == Money && amount.Sign() <= 0:
		return nil, "", mistake("Enter an amount above zero.")
	case !minor.Num().IsInt64():
		return nil, "", mistake("This number is too large.")
	}
	return minor.Num().Int64(), amount.FloatString(f.Decimals), nil
}

func mistake(format string, args ...any) error { return fmt.Errorf(format, args...) }
