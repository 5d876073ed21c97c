package yamlfile

import (
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// This file works around two ways in which the lexer splits an unquoted text inside brackets.

// maxRelexed bounds how many bytes lexLines lexes in all its passes.
const maxRelexed = 4 << 20

// lexLines lexes the lines of a file. Inside brackets, the lexer ends an unquoted text at a line
// that is indented less than the text's field, which is how PyYAML folds long lines. Such lines
// are indented further and lexed again. The tokens keep the columns of the file.
func lexLines(lines []string) token.Tokens {
	indent := make(map[int]int)
	for budget := maxRelexed; ; {
		var b strings.Builder
		for i, line := range lines {
			b.WriteString("\n" + strings.Repeat(" ", indent[i+1]) + line)
		}
		tokens := lexer.Tokenize(b.String()[1:])
		if budget -= b.Len(); !indentContinuation(tokens, indent, budget-b.Len()) {
			for _, tk := range tokens {
				tk.Position.Column -= indent[tk.Position.Line]
			}
			return rejoin(tokens)
		}
	}
}

// indentContinuation adds at most room spaces to the lines that continue an unquoted text inside
// brackets, and reports whether it added any.
func indentContinuation(tokens token.Tokens, indent map[int]int, room int) (added bool) {
	depth, colon := 0, 0
	for _, tk := range tokens {
		if depth += bracketStep(tk); tk.Type == token.MappingValueType {
			colon = tk.Position.Column
		}
		if depth <= 0 || !PlainScalar(tk) || !continuesText(tk.Next) || tk.Next.Position.Line <= tk.Position.Line || tk.Next.Position.Column > colon {
			continue
		}
		if room -= colon; room < 0 {
			break
		}
		indent[tk.Next.Position.Line] += colon
		added = true
	}
	return added
}

// continuesText reports whether a token after an unquoted text can only be more of that text.
func continuesText(tk *token.Token) bool {
	return tk != nil && bracketStep(tk) == 0 && tk.NextType() != token.MappingValueType &&
		tk.Type != token.CollectEntryType && tk.Type != token.MappingValueType && tk.Type != token.CommentType
}

// rejoin joins what the lexer splits in the lists of flow mappings: in {a: [env:X]} it reads env:X
// as a mapping, although a colon with no space after it is an ordinary character.
func rejoin(tokens token.Tokens) token.Tokens {
	var out token.Tokens
	var open []token.Type
	for _, tk := range tokens {
		switch tk.Type { //nolint:exhaustive // only brackets matter
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, tk.Type)
		case token.MappingEndType, token.SequenceEndType:
			open = open[:max(len(open)-1, 0)]
		}
		n := len(out)
		inList := len(open) > 0 && open[len(open)-1] == token.SequenceStartType
		if !inList || n < 2 || out[n-1].Type != token.MappingValueType || !PlainScalar(tk) || !PlainScalar(out[n-2]) ||
			!touching(out[n-2], out[n-1]) || !touching(out[n-1], tk) {
			out = append(out, tk)
			continue
		}
		whole := token.String(out[n-2].Value+":"+tk.Value, out[n-2].Origin+":"+tk.Origin, out[n-2].Position)
		whole.Prev, whole.Next = out[n-2].Prev, tk.Next
		if whole.Prev != nil {
			whole.Prev.Next = whole
		}
		if whole.Next != nil {
			whole.Next.Prev = whole
		}
		out = append(out[:n-2], whole)
	}
	return out
}

// PlainScalar reports whether a token is an unquoted scalar.
func PlainScalar(tk *token.Token) bool {
	switch tk.Type { //nolint:exhaustive // the others are quoted or no scalars
	case token.StringType, token.IntegerType, token.BinaryIntegerType, token.OctetIntegerType, token.HexIntegerType,
		token.FloatType, token.BoolType, token.NullType:
		return true
	}
	return false
}

// touching reports whether b follows a without a space.
func touching(a, b *token.Token) bool {
	return a.Position.Line == b.Position.Line && a.Position.Column+utf8.RuneCountInString(a.Value) == b.Position.Column
}
