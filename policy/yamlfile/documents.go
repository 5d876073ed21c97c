package yamlfile

import "github.com/goccy/go-yaml/token"

// document is one YAML document of a file, without its --- and ... markers.
type document struct {
	tokens token.Tokens
	at     Pos // its first token
}

// splitDocuments returns the documents that have content. The parser gets them one at a time,
// because it drops everything after an empty one.
func (d *Decoder) splitDocuments(tokens token.Tokens) []document {
	var docs []document
	var open bool
	directiveLine := 0
	for _, tk := range tokens {
		switch {
		case tk.Type == token.CommentType, tk.Position.Line == directiveLine:
		case tk.Type == token.DirectiveType:
			directiveLine = tk.Position.Line
		case tk.Type == token.DocumentHeaderType, tk.Type == token.DocumentEndType:
			open = false
		case open:
			docs[len(docs)-1].tokens = append(docs[len(docs)-1].tokens, tk)
		default:
			open = true
			docs = append(docs, document{tokens: token.Tokens{tk}, at: d.place(tk)})
		}
	}
	return docs
}
