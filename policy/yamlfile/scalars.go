package yamlfile

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"countersign/policy/phrase"
)

// MaxText bounds a text, in bytes.
const MaxText = 4096

// Word decodes a text of one line.
func (d *Decoder) Word(dst *Word) Field {
	return func(n ast.Node) {
		text, ok := d.TextOf(n)
		if !ok {
			return
		}
		at := d.At(n)
		switch {
		case text == "":
			d.Problem(at, "", "%s is empty", d.Label)
		case len(text) > MaxText:
			d.Problem(at, "", "%s is longer than %d bytes", d.Label, MaxText)
		case strings.TrimSpace(text) != text || strings.ContainsFunc(text, unicode.IsControl):
			d.Problem(at, "", "%s has spaces around it, a line break or a control character", d.Label)
		default:
			*dst = Word{Text: text, At: at}
		}
	}
}

// Words decodes a list of texts without repetition.
func (d *Decoder) Words(what string, dst *[]Word) Field {
	return func(n ast.Node) {
		seen := make(map[string]bool)
		for _, w := range *dst {
			seen[w.Text] = true
		}
		d.List(what, func(n ast.Node) {
			var w Word
			switch d.Word(&w)(n); {
			case w.Text == "":
			case seen[w.Text]:
				d.Problem(w.At, "", "%s has %q twice", what, phrase.Shorten(w.Text))
			default:
				seen[w.Text] = true
				*dst = append(*dst, w)
			}
		})(n)
	}
}

// Choice decodes one of a few words, written in any case.
func (d *Decoder) Choice(dst *Word, options ...string) Field {
	return func(n ast.Node) {
		var w Word
		d.Word(&w)(n)
		if option, ok := CanonicalWord(w.Text, options); ok {
			w.Text = option
		} else if w.Text != "" {
			last := len(options) - 1
			d.Problem(w.At, phrase.DidYouMean(w.Text, options), "%s must be %s or %s", d.Label, strings.Join(options[:last], ", "), options[last])
			w.Text = ""
		}
		*dst = w
	}
}

// TextOf decodes a text. A number or boolean counts as the text it is written as, unless a tool
// may have rewritten it: 1.10 may have lost a digit, and 1e+21 several.
func (d *Decoder) TextOf(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, !d.swallows(n)
	case *ast.LiteralNode:
		return strings.TrimRight(n.Value.Value, "\n"), true
	case *ast.IntegerNode, *ast.BoolNode:
		if d.Label != conditionField {
			return n.GetToken().Value, true
		}
		d.Problem(d.At(n), "put it in quotes", "%s must be text, not %s", d.Label, Kind(n))
	case *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		d.Problem(d.At(n), "put it in quotes", "%s must be text, not %s", d.Label, Kind(n))
	default:
		d.WrongType(n, d.Label+" must be text")
	}
	return "", false
}

// swallows reports an unquoted text that contains ": ". YAML forbids that, but the parser makes such a
// text of an over-indented list item, which would silently drop whole rules.
func (d *Decoder) swallows(n *ast.StringNode) bool {
	if n.Token.Type != token.StringType || !strings.Contains(strings.ReplaceAll(n.Value, "\n", " ")+" ", ": ") {
		return false
	}
	at := d.At(n)
	if strings.Contains(strings.TrimSpace(n.Token.Origin), "\n") { // the next line should have ended it
		next := string(d.LineOf(at.Line + 1))
		at.Line, at.Col = at.Line+1, 1+len(next)-len(strings.TrimLeft(next, " "))
	}
	d.Problem(at, "indent the line like its neighbours, or put the text in quotes", "%s contains a colon and a space, so it looks like a misindented field", d.Label)
	return true
}

var (
	trueWords  = []string{"true", "yes", "on", "y"}
	falseWords = []string{"false", "no", "off", "n"}
)

// Boolean decodes the booleans of YAML 1.1 and 1.2, quoted or not.
func (d *Decoder) Boolean(dst *bool) Field {
	return func(n ast.Node) {
		text := strings.ToLower(n.GetToken().Value)
		if _, scalar := n.(ast.ScalarNode); !scalar || !slices.Contains(trueWords, text) && !slices.Contains(falseWords, text) {
			d.WrongType(n, d.Label+" must be true or false")
			return
		}
		*dst = slices.Contains(trueWords, text)
	}
}

// Number decodes a whole number between two limits.
func (d *Decoder) Number(dst *int, at *Pos, low, high int) Field {
	return func(n ast.Node) {
		i, ok := wholeNumber(n)
		if !ok {
			d.WrongType(n, d.Label+" must be a whole number")
			return
		}
		*at = d.At(n)
		switch written := n.GetToken().Value; {
		case len(written) > 1 && written[0] == '0' && written[1] >= '0' && written[1] <= '9': // 010 is octal in YAML 1.1 and decimal in 1.2
			d.Problem(*at, "", "%s must not have a leading zero", d.Label)
		case i < low || i > high:
			d.Problem(*at, "", "%s must be between %d and %d", d.Label, low, high)
		default:
			*dst = i
		}
	}
}

// wholeNumber returns the value of a whole number, quoted or not. It is far out of any range when it does not fit.
func wholeNumber(n ast.Node) (int, bool) {
	i, ok := n.(*ast.IntegerNode)
	if _, scalar := n.(ast.ScalarNode); !scalar {
		return 0, false
	}
	if !ok {
		return parseWhole(n.GetToken().Value)
	}
	switch v := i.Value.(type) {
	case int64:
		return int(v), true
	case uint64:
		if v <= math.MaxInt64 {
			return int(v), true
		}
	}
	return math.MaxInt, true
}

// CanonicalWord returns the option that text spells, ignoring case.
func CanonicalWord(text string, options []string) (string, bool) {
	for _, option := range options {
		if len(text) == len(option) && strings.EqualFold(text, option) {
			return option, true
		}
	}
	return "", false
}

// Matching decodes a word that must match form. rule is the message if it does not.
func (d *Decoder) Matching(dst *Word, form *regexp.Regexp, rule string) Field {
	return func(n ast.Node) {
		var w Word
		d.Word(&w)(n)
		if w.Text != "" && !form.MatchString(w.Text) {
			d.Problem(w.At, "", "%s", rule)
			w.Text = ""
		}
		*dst = w
	}
}

// OneOf decodes one of several words.
func (d *Decoder) OneOf(dst *Word, known []string) Field {
	return func(n ast.Node) {
		var w Word
		d.Word(&w)(n)
		if option, ok := CanonicalWord(w.Text, known); ok {
			w.Text = option
		} else if w.Text != "" {
			hint := phrase.DidYouMean(w.Text, known)
			if hint == "" && len(known) <= 12 {
				hint = "it is one of " + strings.Join(known, ", ")
			}
			d.Problem(w.At, hint, "%s cannot be %q", d.Label, phrase.Shorten(w.Text))
			return
		}
		*dst = w
	}
}
