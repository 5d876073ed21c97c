package display

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// This file chooses the guessed secrets that are hidden from everyone. The caller writes the names, and could use them to hide
// a command or an amount. So a field is hidden whole only by its own name. Anything else hides at most one word.

// Guessed is the redaction that hides the single values whose names say that they are secrets.
const Guessed = "guessed.secrets"

// fieldName has the names that a value goes by.
type fieldName struct {
	// path includes an enclosing name that is secret. own is the name of the field, or of its list.
	path, own string
	// given comes from a sibling, a flag or an enclosing object.
	given string
}

// item returns the name of a list's item that follows a flag, which may be "".
func (n fieldName) item(flag string, isName bool) fieldName {
	if isName {
		return fieldName{path: flag}
	}
	return fieldName{path: flag, own: n.own, given: cmp.Or(flag, n.given)}
}

// inherit returns the name of a value inside a secret object or list.
func (n fieldName) inherit(child fieldName) fieldName {
	child.path = n.path
	words := wordsOf(child.own)
	describes := len(words) > 0 && slices.Contains(descriptions, words[len(words)-1])
	listsSecrets := hasEnding(BareName(n.own), []string{"secrets", "credentials", "passwords"})
	if isOneOf(pairValues, child.own) || (listsSecrets && len(words) > 0 && !describes) {
		child.given = cmp.Or(n.own, n.given)
	}
	return child
}

// variants are the words that can follow a secret's name, as in password_confirmation. With any other word, as in
// token_owner, the field is more likely a fact that approvers need.
var variants = strings.Fields(`new old current confirm confirmation repeat value string text plain plaintext hash hashed encrypted
	base key code header v prod production staging dev test live`)

// publicToken matches what an API calls a token and is no secret: a currency, its address, or a mode.
var publicToken = regexp.MustCompile(`^([A-Z]{2,5}|0x[0-9a-fA-F]{40}|required|optional)$`)

// namesSingle reports whether a name says that its own value is a secret.
func namesSingle(name, value string) bool {
	if isCardNumber(name, value) {
		return true
	}
	words := wordsOf(name)
	if !seemsSecret(name, value) || (strings.Contains(BareName(name), "token") && publicToken.MatchString(value)) {
		return false
	}
	for n := len(words); n > 0; n-- {
		plain, last := strings.Join(words[:n], ""), words[n-1]
		if IsSecret(plain, value) || hasEnding(plain, endings) || slices.Contains(lastWords, last) {
			return true
		}
		if !slices.Contains(variants, last) {
			break
		}
	}
	return keyVariable.MatchString(name) || IsSecret(name, value)
}

// isReference matches what says where a secret is, or whether there is one: a path, a name such as prod/db, or a switch. An
// approver must also see where a webhook leads.
var isReference = regexp.MustCompile(`^(?:[a-z_.-]*(?:/[a-z_.-]+\d?)+|yes|no|on|off|https://hooks\..*)$`)

// oneWord matches a value without white space that is no number.
var oneWord = regexp.MustCompile(`^\S*[^\s\d.,+-]\S*$`)

// locateField records the value of a field that a message masks, if it can be hidden from everyone.
func (f *finder) locateField(name fieldName, value string, at span) {
	switch {
	case isReference.MatchString(value):
		return
	case namesSingle(name.own, value), hasSecretForm(name.own, value), f.confirms(name.own, value):
		at.guessed = cmp.Or(name.own, "a value without a name")
	case namesSingle(name.given, value) && oneWord.MatchString(value):
		at.guessed = name.given
	default:
		return
	}
	f.singles = append(f.singles, at)
}

// locateAfter is [finder.locateField] for the value after a separator in a text.
func (f *finder) locateAfter(text string, separator int, at span) {
	name, start := nameBefore(text, separator)
	value, declares := text[at.from:at.to], func(format string) bool { return f.nested == 1 && strings.Contains(f.contentType, format) }
	isField := text[separator] == '>' && declares("xml") && !strings.Contains(value, "<")
	switch {
	case strings.HasPrefix(text[separator:], "://"):
		name = "password"
	case name == "name": // of a multipart form's part
		name = strings.Trim(text[separator+1:][:strings.IndexAny(text[separator+1:at.from]+"\r", ";\r")], `" `)
		isField = declares("multipart/") && inPartHeader(text, start)
	}
	at.guessed, at.inner = name, true
	switch _, member := lastStep(name); {
	case !namesSingle(member, value):
	case isField:
		f.singles = append(f.singles, at)
	default:
		f.locateWord(text, at)
	}
}

// inPartHeader reports whether a position of a multipart body is in the headers of a part, and not in a file.
func inPartHeader(body string, at int) bool {
	boundary := body[:until(body, "\r\n")]
	last := strings.LastIndex(body[:at], "\r\n"+boundary+"\r\n")
	return !strings.Contains(body[max(last, 0):at], "\r\n\r\n")
}

// plainWord matches the start of a text up to anything that a shell, SQL or markup could read as more than one value. It
// matches no path, flag or variable.
var plainWord = regexp.MustCompile(`^(?:Bearer |Basic )?([\pL\d!@#%^*_+](?:[^\s'"\x60\\;|&<>(){},$]|\$+[a-z\d!])*)`)

// locateWord records the first word of a secret in a text.
func (f *finder) locateWord(text string, at span) {
	match := plainWord.FindStringSubmatchIndex(text[at.from:at.to])
	if match == nil {
		return
	}
	at.from, at.to, at.inner = at.from+match[2], at.from+match[3], true
	mayBeCommand := strings.ContainsRune(" \t", rune(text[at.from-1])) && strings.Trim(text[at.from:at.to], "abcdefghijklmnopqrstuvwxyz") == ""
	if !mayBeCommand && !isReference.MatchString(text[at.from:at.to]) {
		at.word = true
		f.singles = append(f.singles, at)
	}
}

// encodedText is [finder.text] for a value that the current text has encoded as raw, at an offset.
func (f *finder) encodedText(value, raw string, offset int, unit func(string) (encoded, decoded int)) string {
	before := len(f.singles)
	masked := f.text(value)
	added := inOrder(f.singles[before:])
	f.singles = f.singles[:before+len(added)]
	var inRaw, inValue int
	locate := func(at int) int {
		for inValue < at && inRaw < len(raw) {
			encoded, decoded := unit(raw[inRaw:])
			inRaw, inValue = min(inRaw+encoded, len(raw)), inValue+decoded
		}
		return offset + inRaw
	}
	for i := range added {
		s := &added[i]
		if !s.inner && value[s.from] == '"' {
			s.from, s.to = s.from+1, s.to-1
		}
		s.from, s.to, s.inner = locate(s.from), locate(s.to), true
	}
	return masked
}

// percentUnit returns the lengths of the first character of a form's value.
func percentUnit(raw string) (encoded, decoded int) {
	if len(raw) >= 3 && raw[0] == '%' && escape.MatchString(raw[:3]) {
		return 3, 1
	}
	return 1, 1
}

// jsonUnit returns the lengths of the first character of a JSON string. Each half of a surrogate pair counts as two bytes.
func jsonUnit(raw string) (encoded, decoded int) {
	const numbered = len(`\u00fc`)
	switch {
	case raw[0] != '\\':
		return 1, 1
	case len(raw) < numbered || raw[1] != 'u':
		return 2, 1
	}
	code, _ := strconv.ParseUint(raw[2:numbered], 16, 16) // the tokenizer has checked it
	if utf16.IsSurrogate(rune(code)) {
		return numbered, 2
	}
	return numbered, utf8.RuneLen(rune(code))
}

// inOrder sorts spans, and drops those that begin inside another. Of equal ones, it keeps the first.
func inOrder(spans []span) []span {
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Or(a.from-b.from, b.to-a.to) })
	end := 0
	return slices.DeleteFunc(spans, func(s span) bool {
		if s.from < end {
			return true
		}
		end = s.to
		return false
	})
}

// guessInQuery adds the guessed secrets of a query to the spans of the other rules.
func (r Redaction) guessInQuery(raw string, spans []span) []span {
	if !r.guess {
		return spans
	}
	f := &finder{}
	f.pairs(raw)
	return inOrder(append(spans, f.singles...))
}

// guessInBody is [Redaction.guessInQuery] for a body. It finds no words in binary data, which has them by chance.
func (r Redaction) guessInBody(body string, read *request.Reading, spans []span) []span {
	if !r.guess {
		return spans
	}
	f := &finder{contentType: read.ContentType()}
	if read.HasPairs() && !strings.HasPrefix(body, "{") { // curl -d declares JSON as a form
		f.pairs(body)
	} else {
		f.text(body)
	}
	if len(f.singles) > 0 && !utf8.ValidString(body) {
		f.singles = slices.DeleteFunc(f.singles, func(s span) bool { return s.word })
	}
	return inOrder(append(spans, f.singles...))
}

var guesses = request.NewMemo[bool]()

// WithGuess returns the redactions of a call with [Guessed], if that hides more of it.
func WithGuess(redact []string, call approvals.Call) []string {
	guessing := append(slices.Clip(redact), Guessed)
	if !guesses.Get(call, redact, func() bool { return NewRedaction(guessing).Mask(call).GuessedNames() != nil }) {
		return redact
	}
	return guessing
}

// GuessedNames returns the name of each value that only the rule [Guessed] hides, once. The caller wrote these names.
func (m Masked) GuessedNames() (names []string) {
	if !m.rules.guess {
		return nil
	}
	body, _ := m.Body()
	listed := make(map[string]bool)
	for _, p := range slices.Concat(m.Query(), body) {
		if p.Guessed != "" && !listed[p.Guessed] {
			names, listed[p.Guessed] = append(names, p.Guessed), true
		}
	}
	return names
}
