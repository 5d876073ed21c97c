package yamlfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

const (
	// maxFile bounds one file, maxLine one line, both in bytes.
	maxFile = 1 << 20
	maxLine = 8 << 10
	// maxDepth bounds the nesting of brackets. With maxLine, it bounds the stack of the recursive parser.
	maxDepth = 32
	// maxDocuments bounds the documents of one file.
	maxDocuments = 1000
)

// ReadDocuments calls decode for each document that has content. It sets d.Unread if the file or one of its documents
// cannot be parsed.
func (d *Decoder) ReadDocuments(name string, content []byte, decode Field) {
	d.Src = NewSource(name, PlainText(content))
	d.Src.broken = true // until every document is parsed
	docs, ok := d.documents(len(content))
	var bodies []ast.Node
	for _, doc := range docs {
		body, parsed := d.parse(doc)
		if ok = ok && parsed; parsed && !IsEmpty(body) {
			bodies = append(bodies, body)
		}
	}
	if !ok {
		d.Unread = true
		return
	}
	d.Src.broken = false
	for _, body := range bodies {
		decode(body)
	}
}

// documents lexes the current file, checks its bounds and splits it.
func (d *Decoder) documents(size int) ([]document, bool) {
	if size > maxFile {
		d.Problem(Pos{Src: d.Src, Line: 1, Col: 1}, "", "the file is larger than %s", FormatSize(maxFile))
		return nil, false
	}
	tokens := d.Src.tokenize(" ")
	d.Src.hideSecrets(tokens)
	if !d.checkCharacters(tokens) || !d.checkTokens(tokens) {
		return nil, false
	}
	docs := d.splitDocuments(tokens)
	if len(docs) > maxDocuments {
		d.Problem(docs[maxDocuments].at, "", "the file has more than %d documents", maxDocuments)
		return nil, false
	}
	return docs, true
}

// checkTokens reports the first token that is unsupported or would make parsing too expensive.
func (d *Decoder) checkTokens(tokens token.Tokens) bool {
	depth := 0
	for _, tk := range tokens {
		switch depth += bracketStep(tk); {
		case depth > maxDepth:
			d.Problem(d.place(tk), "", "brackets nest deeper than %d", maxDepth)
			return false
		case tk.Type == token.DirectiveType && !strings.HasPrefix(d.place(tk).text(), "%YAML 1."):
			d.Problem(d.place(tk), "remove the line", "only the directive %%YAML is supported")
			return false
		case tk.Type == token.TagType && !d.checkTag(tk):
			return false
		}
	}
	at, why := tooCostly(tokens)
	if at != nil {
		d.Problem(d.place(at), "", "%s", why)
	}
	return at == nil
}

// bracketStep returns how a token changes the depth of brackets.
func bracketStep(tk *token.Token) int {
	switch tk.Type { //nolint:exhaustive // only brackets matter
	case token.MappingStartType, token.SequenceStartType:
		return 1
	case token.MappingEndType, token.SequenceEndType:
		return -1
	}
	return 0
}

// parse returns the content of a document, with aliases expanded.
func (d *Decoder) parse(doc document) (ast.Node, bool) {
	parsed, err := parseTokens(doc.tokens)
	if err == nil && len(parsed.Docs) != 1 {
		err = errParser
	}
	if err != nil {
		d.syntax(doc, err)
		return nil, false
	}
	return d.expand(parsed.Docs[0].Body)
}

func (d *Decoder) place(tk *token.Token) Pos {
	return Pos{Src: d.Src, Line: tk.Position.Line, Col: tk.Position.Column}
}

var errParser = errors.New("the text cannot be parsed")

// parseTokens turns a panic of the parser into an error.
func parseTokens(tokens token.Tokens) (file *ast.File, err error) {
	defer func() {
		if recover() != nil {
			file, err = nil, errParser
		}
	}()
	return parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
}

var errIrregular = errors.New("not a regular file")

// ReadFile reads a regular file. It stops one byte after the size limit, so that decoding can report it.
func ReadFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s: %w", path, errIrregular) // a pipe could block for ever
	}
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	defer func() { _ = f.Close() }() // nothing was written
	content, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	return content, nil
}
