package yamlfile

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"

	"countersign/internal/text/typo"
)

// A literal secret in a file must be reported without repeating it. Excerpts quote lines, so values of fields that may
// hold secrets are masked before any check runs. Comments are dropped.

// secretWords mark the field names whose values are never quoted.
var secretWords = []string{"secret", "token", "passw", "credential", "auth", "key", "private"}

// secretFields are the fields that hold secrets. Misspellings of them are masked too.
var secretFields = []string{
	"secret", "secrets", "value", "credentials", "key_sha256", "bot_token", "signing_secrets",
}

// mayBeSecret reports whether the value of a field must not be quoted.
func mayBeSecret(field string) bool {
	field = strings.ToLower(field)
	if field == "url" || field == "read_url" { // a database URL holds a password
		return true
	}
	for _, word := range secretWords {
		if strings.Contains(field, word) {
			return true
		}
	}
	return slices.ContainsFunc(secretFields, func(known string) bool {
		const typos = 2
		similarLength := max(len(field)-len(known), len(known)-len(field)) <= typos
		return len(field) > 3 && similarLength && typo.Distance(field, known) <= typos
	})
}

// quotable reports whether text is a well-formed reference to a secret, and so is safe to show.
func quotable(text string) bool {
	name, env := strings.CutPrefix(text, "env:")
	return env && EnvName.MatchString(name) || strings.HasPrefix(text, "file:")
}

// hideSecrets notes the places of all values that must not be quoted.
func (s *Source) hideSecrets(tokens token.Tokens) {
	for i, tk := range tokens {
		if tk.Type == token.CommentType {
			s.hideSpan(tk.Position.Line, span{tk.Position.Column, 0}) // comments often hold old secrets
			continue
		}
		if i+1 < len(tokens) && tokens[i+1].Type == token.MappingValueType && mayBeSecret(tk.Value) {
			s.hideValue(tk, tokens[i+2:])
		}
	}
}

// hideValue hides the scalars under a key, except references, nested keys and a credential's header name.
func (s *Source) hideValue(key *token.Token, rest token.Tokens) {
	depth := 0
	for i, tk := range rest {
		switch tk.Type { //nolint:exhaustive // only brackets and commas end or nest a value
		case token.MappingStartType, token.SequenceStartType:
			depth++
			continue
		case token.MappingEndType, token.SequenceEndType:
			if depth--; depth < 0 {
				return
			}
			continue
		case token.CollectEntryType:
			if depth == 0 {
				return
			}
			continue
		case token.MappingValueType, token.SequenceEntryType, token.CommentType:
			if depth == 0 && outside(key, tk) {
				return
			}
			continue
		}
		if depth == 0 && outside(key, tk) {
			return
		}
		if i+1 < len(rest) && rest[i+1].Type == token.MappingValueType || quotable(tk.Value) || namesHeader(tk) {
			continue
		}
		s.hideToken(tk)
	}
}

// outside reports whether a token of a later line no longer belongs to the block of key.
func outside(key, tk *token.Token) bool {
	if tk.Position.Line <= key.Position.Line {
		return false
	}
	return tk.Position.Column < key.Position.Column ||
		(tk.Position.Column == key.Position.Column && tk.Type != token.SequenceEntryType)
}

func namesHeader(tk *token.Token) bool {
	return tk.Prev != nil && tk.Prev.Type == token.MappingValueType && tk.Prev.Prev != nil && tk.Prev.Prev.Value == "header"
}

// span is the columns [from, to) of a line, counted from 1. A to of 0 means the end of the line.
type span struct{ from, to int }

// hideToken hides a token. If its position is unreliable or it spans lines, everything up to the next token is hidden.
func (s *Source) hideToken(tk *token.Token) {
	first, last := tk.Position.Line, len(s.lines)+1
	if tk.Next != nil {
		last = tk.Next.Position.Line
	}
	text := []rune(strings.TrimSpace(tk.Origin))
	from, to := tk.Position.Column, tk.Position.Column+len(text)
	if line := s.runes(first); from >= 1 && to <= len(line)+1 && slices.Equal(line[from-1:to-1], text) {
		s.hideSpan(first, span{from, to})
		return
	}
	s.hideSpan(first, span{from, 0})
	for line := first + 1; line < max(last, first+2); line++ {
		s.hideSpan(line, span{1, 0})
	}
}

func (s *Source) hideSpan(line int, what span) {
	what.from = max(what.from, 1)
	s.hide[line] = append(s.hide[line], what)
}

func (s *Source) runes(line int) []rune {
	if line < 1 || line > len(s.lines) {
		return nil
	}
	return []rune(s.lines[line-1])
}

var (
	// looksSecret matches text that has the form of a secret, in any field. Its groups may be shown.
	looksSecret = regexp.MustCompile(`(?i)(://)[^/\s"']*@|()(?:whsec_|cs[kp]_|xox[a-z]-|xapp-|-----begin|(?:bearer|basic)\s+)[^\s,"'\]}]+|` +
		`(://[^/\s"'@]*/)[^\s,"'\]}]*[\w-]{16}[^\s,"'\]}]*`) // a webhook's key is in its path
	// secretKey finds a field name in a line that could not be parsed.
	secretKey = regexp.MustCompile(`([A-Za-z0-9_-]+)["']?\s*:(\s|$)`)
)

// blanked returns a line with its secrets replaced by ***, and the column moved along.
func (s *Source) blanked(line, col int) (string, int) {
	text, col := blankSpans(s.runes(line), s.hide[line], col)
	if s.broken {
		text = s.blankBroken(line, text)
	}
	return blankPatterns(text, col)
}

// blankSpans replaces spans from last to first. A comment is removed without a mark.
func blankSpans(line []rune, hide []span, col int) (string, int) {
	hide = slices.Clone(hide)
	slices.SortFunc(hide, func(a, b span) int { return b.from - a.from })
	for _, h := range hide {
		if h.from > len(line) {
			continue
		}
		if h.to == 0 || h.to > len(line) {
			h.to = len(line) + 1
		}
		mark := []rune(Mask)
		if line[h.from-1] == '#' && h.to == len(line)+1 {
			mark = nil
		}
		switch {
		case col >= h.to:
			col += len(mark) - (h.to - h.from)
		case col > h.from:
			col = h.from
		}
		line = slices.Concat(line[:h.from-1], mark, line[h.to-1:])
	}
	return strings.TrimRight(string(line), " "), col
}

// blankPatterns replaces what looks like a secret.
func blankPatterns(text string, col int) (string, int) {
	var b strings.Builder
	end, moved := 0, 0
	for _, m := range looksSecret.FindAllStringSubmatchIndex(text, -1) {
		start := max(m[3], m[5], m[7]) // after the part that may be shown
		from, to := utf8.RuneCountInString(text[:start])+1, utf8.RuneCountInString(text[:m[1]])+1
		switch {
		case col >= to:
			moved += to - from - len(Mask)
		case col > from:
			col = from
		}
		b.WriteString(text[end:start] + Mask)
		end = m[1]
		if text[end-1] == '@' {
			b.WriteByte('@')
			moved--
		}
	}
	return b.String() + text[end:], col - moved
}

// blankBroken blanks a line of a file that is not valid YAML: everything after a secret field,
// or the whole line when it is nested in one.
func (s *Source) blankBroken(line int, text string) string {
	for _, m := range secretKey.FindAllStringSubmatchIndex(text, -1) {
		if mayBeSecret(text[m[2]:m[3]]) && !quotable(strings.Trim(text[m[1]:], ` "'}`)) {
			return text[:m[1]] + Mask
		}
	}
	own := indentation(text)
	if own < len(text) && mayBeSecret(s.enclosing(line, own)) && !quotable(strings.Trim(text[own:], ` "'`)) {
		return text[:own] + Mask
	}
	return text
}

// enclosing returns the last field named on the nearest line above with less indentation.
func (s *Source) enclosing(line, own int) string {
	for i := line - 2; i >= 0; i-- {
		if strings.TrimSpace(s.lines[i]) == "" || indentation(s.lines[i]) >= own {
			continue
		}
		names := secretKey.FindAllStringSubmatch(s.lines[i], -1)
		if len(names) == 0 {
			return ""
		}
		return names[len(names)-1][1]
	}
	return ""
}

func indentation(line string) int { return len(line) - len(strings.TrimLeft(line, " -")) }

// Mask replaces a secret in any output.
const Mask = "***"

// ExecPrefix begins a reference to a program.
const ExecPrefix = "exec:"

// EnvName matches the name of an environment variable.
var EnvName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,127}$`)
