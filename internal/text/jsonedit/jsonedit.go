// Package jsonedit changes a JSON document without rewriting the rest of it.
package jsonedit

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
)

// Path leads to a value. Each step is the name of a member, or the index of an item.
type Path []string

// pathTree holds paths by their first step. The end of a path has no children.
type pathTree map[string]pathTree

// WithoutMembers returns a document without the object members at some paths. The other members keep their order, numbers
// their digits and strings their escapes. Without paths, it returns the document itself.
func WithoutMembers(document []byte, paths []Path) ([]byte, error) {
	if len(paths) == 0 {
		return document, nil
	}
	root := pathTree{}
	for _, path := range paths {
		at := root
		for _, step := range path {
			if at[step] == nil {
				at[step] = pathTree{}
			}
			at = at[step]
		}
	}
	return root.appendValue(nil, jsontext.NewDecoder(bytes.NewBuffer(document)))
}

// appendValue appends the decoder's next value, without the members at which t's paths end.
func (t pathTree) appendValue(out []byte, in *jsontext.Decoder) ([]byte, error) {
	kind := in.PeekKind()
	isContainer := kind == '{' || kind == '['
	if len(t) == 0 || !isContainer {
		value, err := in.ReadValue()
		return append(out, value...), err
	}
	if _, err := in.ReadToken(); err != nil {
		return nil, err
	}
	out = append(out, byte(kind))
	empty := len(out)
	for i := 0; in.PeekKind() != '}' && in.PeekKind() != ']'; i++ {
		before, step := len(out), strconv.Itoa(i)
		if before > empty {
			out = append(out, ',')
		}
		if kind == '{' {
			quoted, err := in.ReadValue()
			if err != nil {
				return nil, err
			}
			name, _ := jsontext.AppendUnquote(nil, quoted) // the decoder has checked it
			out, step = append(append(out, quoted...), ':'), string(name)
		}
		below, onPath := t[step]
		var err error
		if out, err = below.appendValue(out, in); err != nil {
			return nil, err
		}
		if onPath && len(below) == 0 {
			out = out[:before]
		}
	}
	end, err := in.ReadToken()
	return append(out, byte(end.Kind())), err
}
