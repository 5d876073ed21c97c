package describe

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Transcript converts the stored JSON of a card, a row or a full view to plain paragraphs. It omits buttons and inputs.
func Transcript(raw []byte) ([]string, error) {
	var kept struct {
		Blocks []any   `json:"blocks"`
		Pages  [][]any `json:"pages"`
	}
	if err := json.Unmarshal(raw, &kept); err != nil {
		return nil, fmt.Errorf("parse the stored rendering: %w", err)
	}
	var out []string
	for _, block := range slices.Concat(append(kept.Pages, kept.Blocks)...) {
		out = append(out, paragraphs(block)...)
	}
	return out, nil
}

// paragraphs returns the paragraphs of a block or of one of its elements.
func paragraphs(part any) (out []string) {
	switch x := part.(type) {
	case []any:
		for _, e := range x {
			out = append(out, paragraphs(e)...)
		}
	case map[string]any:
		typ, _ := x["type"].(string)
		if text, ok := x["text"].(string); ok {
			if typ == "mrkdwn" {
				text = WithoutMarkup(text)
			}
			return []string{text}
		}
		if typ == "actions" || typ == "input" {
			return nil
		}
		for _, key := range []string{"text", "fields", "elements"} {
			out = append(out, paragraphs(x[key])...)
		}
		if name, ok := x["name"].(string); ok && typ == "emoji" {
			return []string{":" + name + ":"}
		}
		if id, ok := x["user_id"].(string); ok {
			return []string{"<@" + id + ">"}
		}
		if strings.HasPrefix(typ, "rich_text_") && typ != "rich_text_list" { // pieces of one line of text
			return []string{strings.Join(out, "")}
		}
	}
	return out
}

// labelled matches a link or a date, of which only the label is shown.
var labelled = regexp.MustCompile(`<[^<>|]*\|([^<>]*)>`)

// WithoutMarkup replaces the links and dates of a stored text by their labels, and decodes its entities.
func WithoutMarkup(text string) string {
	return strings.NewReplacer("&lt;", "<", "&gt;", ">", "&amp;", "&").Replace(labelled.ReplaceAllString(text, "$1"))
}
