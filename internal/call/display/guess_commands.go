package display

import (
	"regexp"
	"strings"
)

var (
	// sqlPassword matches PASSWORD 'x', PASSWORD('x'), PASSWORD FOR a = 'x' and IDENTIFIED BY 'x'. MySQL adds the old password
	// with REPLACE.
	sqlPassword = regexp.MustCompile(`(?i)\b(?:password(?:\s+for\s+\S+\s*=\s*|\s*\(\s*|\s+E?)|identified\s+(?:with\s+\w+\s+)?by\s+)` +
		sqlString + `(?:\s+replace\s+` + sqlString + `)?`)
	// bareSQLPassword matches Oracle's password, which needs no quotes.
	bareSQLPassword = regexp.MustCompile(`(?i)\b(?:create|alter)\s+(?:user|role)\s+\S+\s+identified\s+by\s+([\w$#]+)`)
	// curlUser matches curl's -u name:password. Without a password, the name is an API key. Other programs give -u another meaning.
	curlUser = regexp.MustCompile(`\bcurl\b(?:[^\n]|\\\n)*?\s(?:-[a-zA-Z]*u\s*|--(?:proxy-)?user[\s=]+)` +
		`(?:'[^':]*:([^']+)'|"[^":]*:([^"]+)"|[^\s:'"]*:([^\s'"]+)|['"]?([^\s:'"]+):)`)
)

// sqlString matches a string in single quotes, double quotes or dollar signs. SQL doubles a quote within a string.
const sqlString = `(?:'((?:[^'\\]|''|\\.)*)'|\\?"([^"\\]*)\\?"|\$\$(.*?)\$\$)`

// mayHaveCommand is a quick test for [finder.inCommands].
func mayHaveCommand(text string) bool {
	return strings.ContainsAny(text, `'"$`) || strings.Contains(text, "curl") || strings.Contains(text, " BY ") || strings.Contains(text, " by ")
}

// inCommands finds the passwords in SQL statements and curl commands, which have no separator after a name.
func (f *finder) inCommands(text string) (edits []edit) {
	if !mayHaveCommand(text) {
		return nil
	}
	lower := strings.ToLower(text)
	var matches [][]int
	if strings.Contains(lower, "password") || strings.Contains(lower, "identified") {
		matches = append(sqlPassword.FindAllStringSubmatchIndex(text, -1), bareSQLPassword.FindAllStringSubmatchIndex(text, -1)...)
	}
	if strings.Contains(text, "curl") {
		matches = append(matches, curlUser.FindAllStringSubmatchIndex(text, -1)...)
	}
	for _, match := range matches {
		for group := 2; group < len(match); group += 2 {
			from, to := match[group], match[group+1]
			if from >= 0 && !isBlank(text[from:to]) {
				f.remember(text[from:to])
				f.locateWord(text, span{from: from, to: to, guessed: "password"})
				edits = append(edits, edit{from, to, MaskMarker})
			}
		}
	}
	return edits
}

// curlUserFlags are the flags before name:password in a curl command that is a list of words.
var curlUserFlags = []string{"-u", "--user", "--proxy-user"}
