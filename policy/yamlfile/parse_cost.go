package yamlfile

import "github.com/goccy/go-yaml/token"

// The parser's time is quadratic in the keys of one mapping and in the missing values of a file. These limits refuse
// files that would take minutes. The console parses text from auditors, so the input is not always an operator's.
const (
	// maxEffort is the cost of about 3,000 keys in one mapping. Small mappings never add up to it.
	maxEffort  = 5_000_000
	maxMissing = 2000
)

// effort estimates the parser's work for the tokens so far.
type effort struct {
	// open holds the enclosing block mappings, outermost first.
	open                     []blockMapping
	brackets, missing, steps int
}

// blockMapping is a mapping whose keys begin in one column.
type blockMapping struct{ column, names int }

// tooCostly returns the token at which a file becomes too slow to parse, and why. It returns nil if there is none.
func tooCostly(tokens token.Tokens) (at *token.Token, why string) {
	var e effort
	for i, tk := range tokens {
		if why := e.add(tokens, i); why != "" {
			return tk, why
		}
	}
	return nil, ""
}

func (e *effort) add(tokens token.Tokens, i int) (tooMuch string) {
	tk := tokens[i]
	column := tk.Position.Column
	switch tk.Type { //nolint:exhaustive // the others are neither names nor items
	case token.MappingStartType, token.SequenceStartType:
		e.brackets++
		return ""
	case token.MappingEndType, token.SequenceEndType:
		e.brackets--
		return ""
	case token.MappingValueType:
		column = tokens[max(i-1, 0)].Position.Column // where its name begins
	case token.SequenceEntryType, token.MappingKeyType:
	default:
		return ""
	}
	if lacksValue(tokens, i, column) {
		e.missing++
	}
	switch {
	case e.missing > maxMissing:
		return "the file has too many missing values"
	case e.brackets > 0:
		return ""
	}
	if e.steps += e.line(column, tk.Type != token.SequenceEntryType); e.steps > maxEffort {
		return "one mapping has too many keys"
	}
	return ""
}

// line records a key or list item that begins in a column. It returns the number of keys in its mapping so far.
func (e *effort) line(column int, name bool) int {
	for len(e.open) > 0 && e.open[len(e.open)-1].column > column {
		e.open = e.open[:len(e.open)-1]
	}
	if !name {
		return 0
	}
	if len(e.open) == 0 || e.open[len(e.open)-1].column < column {
		e.open = append(e.open, blockMapping{column: column})
	}
	last := &e.open[len(e.open)-1]
	last.names++
	return last.names
}

// lacksValue reports whether the key or list item that begins in a column has no value.
func lacksValue(tokens token.Tokens, i, column int) bool {
	if i+1 == len(tokens) {
		return true
	}
	tk, next := tokens[i], tokens[i+1]
	switch next.Type { //nolint:exhaustive // the others begin a value, unless they begin the next line
	case token.MappingEndType, token.SequenceEndType, token.CollectEntryType:
		return true
	case token.SequenceEntryType:
		if tk.Type != next.Type { // a key's list items may begin in the key's column
			column--
		}
	}
	return next.Position.Line > tk.Position.Line && next.Position.Column <= column
}
