package display

import (
	"regexp"
	"strings"
)

// maxNameInText bounds the name of a field in a text, and maxUserInfo the user and the password of a URL. Both are in bytes.
const maxNameInText, maxUserInfo = 100, 500

var (
	urlPassword = regexp.MustCompile(`^://[^/@:\s"]*:([^/\s"]+)@`)
	// formPart matches the name and the first line of a multipart form's part.
	formPart = regexp.MustCompile(`form-data; name="?([^"\r\n;]+)"?\r\n\r\n([^\r\n]*)`)
)

// inLines finds the secrets of a text that is neither JSON nor a form. It knows name=value, name: value, <name>value, the
// parts of a multipart form, and the password of a URL. That covers YAML, XML, GraphQL, command lines and files of settings.
func (f *finder) inLines(text string) (edits []edit) {
	for at := 0; at < len(text); at++ {
		if !strings.ContainsRune(":=>", rune(text[at])) {
			continue
		}
		from, to := f.secretAfter(text, at)
		if value := strings.Trim(text[from:to], `"'`); !isBlank(value) {
			f.remember(value)
			f.locateAfter(text, at, span{from: from, to: to})
			edits = append(edits, edit{from, to, MaskMarker})
		}
		at = max(at, to-1)
	}
	return append(edits, f.inPairedParts(text)...)
}

// inPairedParts finds the value of a multipart form whose other part gives it the name of a secret.
func (f *finder) inPairedParts(text string) (edits []edit) {
	if !strings.Contains(text, "form-data; ") {
		return nil
	}
	named := false
	for _, part := range formPart.FindAllStringSubmatchIndex(text, maxValues) {
		_, member := lastStep(text[part[2]:part[3]])
		named = named || isOneOf(pairNames, member) && namesSecret(text[part[4]:part[5]])
		if from := part[4]; isOneOf(pairValues, member) {
			edits = append(edits, edit{from, from + until(text[from:], "\r\n--"), MaskMarker})
		}
	}
	if !named {
		return nil
	}
	for _, e := range edits {
		f.remember(text[e.from:e.to])
		f.locateWord(text, span{from: e.from, to: e.to, guessed: "value"})
	}
	return edits
}

// secretAfter returns where the secret is that follows the separator at a position. The range is empty if there is none.
func (f *finder) secretAfter(text string, at int) (from, to int) {
	name, start := nameBefore(text, at)
	from = at + 1
	rest := text[from:]
	if name == "name" && text[at] == '=' && strings.HasSuffix(text[:start], "form-data; ") {
		return secretPart(text, from)
	}
	if strings.HasPrefix(text[at:], "://") {
		if match := urlPassword.FindStringSubmatchIndex(text[at:min(at+maxUserInfo, len(text))]); match != nil {
			return at + match[2], at + match[3]
		}
	}
	inARN := text[at] == ':' && strings.HasSuffix(text[:start], ":")    // as in arn:aws:secretsmanager:…:secret:name
	declared := text[at] == ':' && strings.HasSuffix(text[:start], "$") // as in GraphQL's $password: String
	if inARN || declared || !namesSecret(name) {
		return at, at
	}
	if text[at] == '>' {
		if !strings.HasSuffix(strings.TrimRight(text[:start], "abcdefghijklmnopqrstuvwxyz:"), "<") { // it can have a prefix
			return at, at
		}
		return from, from + until(rest, "</")
	}
	from += len(rest) - len(strings.TrimLeft(rest, " \t"))
	rest = text[from:]
	if rest != "" && (rest[0] == '"' || rest[0] == '\'') {
		return from + 1, from + 1 + untilQuote(rest[1:], rest[0])
	}
	line := strings.TrimSuffix(rest[:until(rest, "\n")], "\r")
	if text[at] == ':' && len(line) <= len("|-") && strings.Trim(line, "|>+-") == "" {
		before := text[max(start-maxNameInText, 0):start]
		indent := len(before) - strings.LastIndexByte(before, '\n') - 1
		return from, from + indentedBlock(rest, indent)
	}
	// The quotes can be around the whole field, as in curl -H "Authorization: Bearer x" URL.
	if start > 0 && strings.ContainsRune(`"'`, rune(text[start-1])) && start+len(name) == at {
		return from, from + untilQuote(line, text[start-1])
	}
	return from, from + len(line)
}

// nameBefore returns the name that ends before a separator, and where it starts.
func nameBefore(text string, at int) (name string, start int) {
	before := text[max(at-maxNameInText, 0):at]
	trimmed := strings.TrimRight(before, "\"' \t")
	rest := strings.TrimRightFunc(trimmed, func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_-.[]", r)
	})
	return trimmed[len(rest):], at - len(before) + len(rest)
}

// secretPart returns the content of a multipart form's part, if the name that starts at a position is secret.
func secretPart(text string, at int) (from, to int) {
	header := text[at:min(at+maxNameInText, len(text))]
	name, _, _ := strings.Cut(header[:until(header, "\n")], ";")
	if !seemsSecret(strings.TrimSpace(name), "any") {
		return at, at
	}
	from = min(at+until(text[at:], "\r\n\r\n")+len("\r\n\r\n"), len(text))
	return from, from + until(text[from:], "\r\n--")
}

// until returns the length of a text up to its first end, or all of it.
func until(text, end string) int {
	before, _, _ := strings.Cut(text, end)
	return len(before)
}

// untilQuote returns the length of a text up to its first quote that has no backslash.
func untilQuote(text string, quote byte) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case quote:
			return i
		}
	}
	return len(text)
}

// indentedBlock returns the length of a text's first line, with the following lines that are indented further than indent.
func indentedBlock(text string, indent int) (n int) {
	for line := range strings.Lines(text) {
		content := strings.TrimLeft(line, " \t")
		if n > 0 && strings.TrimSpace(line) != "" && len(line)-len(content) <= indent {
			break
		}
		n += len(line)
	}
	return len(strings.TrimRight(text[:n], "\r\n"))
}
