package yamlfile

import (
	"errors"
	"regexp"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/token"
)

const (
	commentHint   = `put a text that begins with # in quotes: "#approvals"`
	conditionHint = `put the whole condition in single quotes, or on its own line below "when: |"`
)

// syntax reports a parser error. The parser's message rarely names the cause, so the usual causes
// are looked for first.
func (d *Decoder) syntax(doc document, err error) {
	at, message := doc.at, err.Error()
	var located yaml.Error
	if errors.As(err, &located) {
		message = located.GetMessage()
		if tk := located.GetToken(); tk != nil && tk.Position != nil {
			at = d.place(tk)
		}
	}
	if comment, ok := d.commentedBracket(doc); ok {
		d.Problem(comment, commentHint, "the # starts a comment, which hides the rest of the line")
		return
	}
	if slackHandle.MatchString(at.text()) {
		d.Problem(at, `in Slack, open the profile and choose "Copy member ID"`, "slack must be a member id, such as U0123ABCD, not a handle")
		return
	}
	d.Problem(at, syntaxHint(at), "not valid YAML: %s", message)
}

var (
	slackHandle     = regexp.MustCompile(`\bslack: +\[? *@`)
	startsWithAt    = regexp.MustCompile(`(: |[\[,-]) *@`)
	titleLine       = regexp.MustCompile(`\btitle: +[^"' ]`)
	summaryField    = regexp.MustCompile(`: +\{\{ *((body|args|vars|form|query|headers|preview)\b|(money|money_major|date|count)\()`)
	conditionLine   = regexp.MustCompile(`\b` + conditionField + `["']?:( |$)`)
	hiddenByComment = regexp.MustCompile(`^[^\s#][^\s]*( *,.*|.*[\]}].*)$`)
)

// commentedBracket finds an unquoted #channel inside brackets. The parser only fails some lines later.
func (d *Decoder) commentedBracket(doc document) (Pos, bool) {
	depth := 0
	for _, tk := range doc.tokens {
		depth += bracketStep(tk)
		opens := tk.Type == token.MappingValueType || tk.Type == token.SequenceStartType || tk.Type == token.CollectEntryType
		if depth > 0 && opens && tk.NextType() == token.CommentType && hiddenByComment.MatchString(tk.Next.Value) {
			return Pos{Src: d.Src, Line: tk.Next.Position.Line, Col: max(d.Src.commentColumn(tk.Next), 1)}, true
		}
	}
	return Pos{}, false
}

// syntaxHint says how to correct a line that is not valid YAML, or returns "".
func syntaxHint(at Pos) string {
	line := at.text()
	above := strings.TrimSpace(Pos{Src: at.Src, Line: at.Line - 1}.text())
	switch {
	case strings.HasPrefix(line, "```"):
		return "remove the Markdown code fence"
	case commentedOut(line):
		return commentHint
	case strings.ContainsFunc(line, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }):
		return "the line has a no-break space or another Unicode space: replace it with an ordinary one"
	case strings.Contains(line, "{{") && (strings.Contains(line, "fields.") || strings.Contains(line, "requester.")):
		return `put the value in quotes: amount: "{{ fields.amount }}"`
	case strings.Contains(line, "{{") && strings.Contains(line, "response."):
		return `put the text in quotes: success: "{{ response.body.id }}"`
	case titleLine.MatchString(line) && strings.Contains(line, "{{"):
		return `put the title in quotes: title: "{{ body.customer }} gets a refund"`
	case summaryField.MatchString(line):
		return "the value of a summary's field is an expression without {{ and }}: Amount: body.amount"
	case strings.Contains(line, "{{"), strings.Contains(line, "${"):
		return variableHint
	case strings.Contains(line, "/{"):
		return `put a path with {name} in quotes: "/customers/{id}"`
	case conditionLine.MatchString(line), above == conditionField+":":
		return conditionHint
	case startsWithAt.MatchString(line):
		return "a value cannot begin with @: write the name or the Slack id without it"
	case strings.Contains(line, `"`) && strings.Contains(line, `\`):
		return "a backslash is an escape inside double quotes: use single quotes"
	}
	return ""
}

// commentedOut reports whether a value is missing because it begins with #, as channels do, and so
// is a comment. An intended comment has a space after the #.
func commentedOut(line string) bool {
	_, value, found := strings.Cut(line, ": #")
	return found && value != "" && value[0] != ' ' && value[0] != '#'
}
