package reference

import (
	"html/template"
	"regexp"
	"strings"
)

var (
	heading = regexp.MustCompile(`(?m)^### (.+)$`)
	// block matches a table, a list or a paragraph.
	block = regexp.MustCompile(`(?m)(^\|.*\n?)+|(^\* .*\n?(^  .*\n?)*)+|(^([^*|\n]|\*\S).*\n?)+`)
	span  = regexp.MustCompile("`([^`]+)`" + `|\*\*([^*]+)\*\*|\*(\w+)\*|\[([^\]]+)\]\(([^) ]+)\)`)
	// spanTags has the HTML for each group of span.
	spanTags = []string{1: "<code>$1</code>", 2: "<strong>$2</strong>", 3: "<em>$3</em>", 4: `<a href="$5">$4</a>`}
)

// markdown renders the part of Markdown that openapi.yaml uses.
func markdown(text string) template.HTML {
	var b strings.Builder
	for _, part := range block.FindAllString(template.HTMLEscapeString(text), -1) {
		switch part = strings.TrimSpace(spans(part)); {
		case strings.HasPrefix(part, "* "):
			b.WriteString("<ul><li>" + strings.ReplaceAll(part[2:], "\n* ", "<li>") + "</ul>")
		case strings.HasPrefix(part, "|"):
			rows := strings.SplitN(part, "\n", 3) // the header, the rule under it, and the rest
			cells := strings.NewReplacer(" |\n| ", "<tr><td>", " | ", "<td>").Replace(strings.Trim(rows[2], "|"))
			b.WriteString("<table><tr><th>" + strings.ReplaceAll(strings.Trim(rows[0], "|"), "|", "<th>") + "<tr><td>" + cells + "</table>")
		default:
			b.WriteString("<p>" + part + "</p>")
		}
	}
	return template.HTML(b.String()) //nolint:gosec // the text is escaped above
}

func spans(text string) string {
	return span.ReplaceAllStringFunc(text, func(found string) string {
		group := 1
		for span.FindStringSubmatch(found)[group] == "" {
			group++
		}
		return span.ReplaceAllString(found, spanTags[group])
	})
}

func anchor(title string) string { return strings.ReplaceAll(strings.ToLower(title), " ", "-") }
