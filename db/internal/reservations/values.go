package reservations

import (
	"bytes"
	"slices"
	"time"

	"countersign/approvals"
)

// Value is a row of unique_values or of similar_values.
type Value struct {
	Digest []byte
	Kind   string
	For    time.Duration
}

// Values are the rows of one call.
type Values struct{ Equal, Similar []Value }

// Values returns the distinct rows for the values of a call's rules. Of two times, the longer counts.
func (k Key) Values(of []approvals.Unique) (out Values) {
	add := func(rows []Value, u approvals.Unique, hashes ...[32]byte) []Value {
		for _, hash := range hashes {
			row := Value{k.digest(hash), u.Kind, u.For}
			if i := slices.IndexFunc(rows, func(known Value) bool { return bytes.Equal(known.Digest, row.Digest) }); i >= 0 {
				rows[i].For = max(rows[i].For, u.For)
			} else {
				rows = append(rows, row)
			}
		}
		return rows
	}
	for _, u := range of {
		out.Equal = add(out.Equal, u, u.Hash)
		if u.Spellings != nil {
			out.Equal = add(out.Equal, u, u.Spellings.Equal...)
			out.Similar = add(out.Similar, u, u.Spellings.Similar...)
		}
	}
	return out
}

// Digests returns the digests of all the rows.
func (v Values) Digests() [][]byte { return digestsOf(slices.Concat(v.Equal, v.Similar)) }

func digestsOf(rows []Value) (out [][]byte) {
	for _, row := range rows {
		out = append(out, row.Digest)
	}
	return out
}
