package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
)

// sameJSON reports whether two documents have the same value. A document with a duplicate key equals none, because
// parsers disagree about its value (RFC 8259, section 4).
func sameJSON(a, b []byte) bool {
	va, errA := decode(a)
	vb, errB := decode(b)
	return errA == nil && errB == nil && reflect.DeepEqual(va, vb)
}

var errNoJSON = errors.New("this is not a single JSON document, or it has a duplicate key")

// Unambiguous returns an error unless the text is a single JSON document that all parsers read the same way.
func Unambiguous(b []byte) error {
	_, err := decode(b)
	return err
}

// decode keeps numbers as text, because different large numbers can be equal as floats.
func decode(b []byte) (any, error) {
	if !json.Valid(b) { // this also bounds the depth
		return nil, errNoJSON
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	return decodeValue(d)
}

func decodeValue(d *json.Decoder) (any, error) {
	t, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch t {
	case json.Delim('{'):
		return decodeObject(d)
	case json.Delim('['):
		list := []any{}
		for d.More() {
			v, err := decodeValue(d)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		_, err = d.Token() // the closing delimiter
		return list, err
	}
	return t, nil
}

func decodeObject(d *json.Decoder) (any, error) {
	members := map[string]any{}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return nil, err
		}
		key, _ := name.(string) // a key is always a string
		if _, twice := members[key]; twice {
			return nil, errNoJSON
		}
		if members[key], err = decodeValue(d); err != nil {
			return nil, err
		}
	}
	_, err := d.Token() // the closing delimiter
	return members, err
}
