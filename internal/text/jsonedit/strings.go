package jsonedit

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
)

// ReplaceStrings returns a reader of the JSON in src, in which replace gives the string of each member that selects
// accepts, at any depth. Every other byte stays as it is. It does not hold the document, so any size will do.
//
// From a syntax error on, the input is passed unchanged. If that error is in a selected string, the reader fails before it.
func ReplaceStrings(src io.Reader, selects func(name string) bool, replace func(value string) string) io.Reader {
	r := &replacer{src: src, selects: selects, replace: replace}
	r.in = jsontext.NewDecoder(readFunc(r.readSource), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return r
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

type replacer struct {
	src     io.Reader
	selects func(name string) bool
	replace func(value string) string

	in *jsontext.Decoder
	// pending has been read from src, and is not in out yet. srcErr is the error that ended src.
	pending, out bytes.Buffer
	srcErr       error
	// selected is set after the name of a selected member.
	selected bool
	// ended is set when the decoder cannot go on.
	ended bool
}

func (r *replacer) readSource(p []byte) (n int, err error) {
	if r.srcErr == nil {
		n, r.srcErr = r.src.Read(p)
		r.pending.Write(p[:n])
	}
	return n, r.srcErr
}

func (r *replacer) Read(p []byte) (int, error) {
	for !r.ended && r.out.Len() < len(p) {
		r.next()
		if r.in.StackDepth() == 0 && r.out.Len() > 0 {
			break // the next document may be far away
		}
	}
	switch {
	case r.out.Len() > 0 || !r.ended:
		return r.out.Read(p)
	case r.selected:
		return 0, io.ErrUnexpectedEOF
	case r.srcErr != nil:
		return 0, r.srcErr
	}
	return r.src.Read(p)
}

// next moves one token to out, with the space and the punctuation before it.
func (r *replacer) next() {
	start := r.in.InputOffset()
	token, err := r.in.ReadToken()
	if err != nil {
		r.ended = true
		if !r.selected {
			r.out.Write(r.pending.Bytes())
		}
		return
	}
	raw := r.pending.Next(int(r.in.InputOffset() - start))
	container, count := r.in.StackIndex(r.in.StackDepth())
	isString := token.Kind() == '"'
	if isString && r.selected {
		value := token.String()
		if replaced := r.replace(value); replaced != value {
			before := bytes.Clone(raw[:bytes.IndexByte(raw, '"')])
			raw, _ = jsontext.AppendQuote(before, replaced) // invalid UTF-8 is replaced
		}
	}
	isName := isString && container == '{' && count%2 == 1
	r.selected = isName && r.selects(token.String())
	r.out.Write(raw)
}
