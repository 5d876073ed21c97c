package reservations

import (
	"bytes"
	"crypto/rand"
	"slices"
	"time"

	"countersign/approvals"
)

// Value is a row of unique_values or of similar_values.
type Value struct {
	Digest []byte
	Kind   string
	For    time.Duration
	// Asks means that the value refuses no call. Only such a value can be Unreadable.
	Asks, Unreadable bool
}

// Values are the rows of one call.
type Values struct{ Equal, Similar []Value }

// Values returns the distinct rows for the values of a call's rules. Of two rules, the longer time and the stricter mode count.
func (k Key) Values(of []approvals.Unique) (out Values) {
	add := func(rows []Value, u approvals.Unique, hashes ...[32]byte) []Value {
		for _, hash := range hashes {
			row := Value{Digest: k.digest(hash), Kind: u.Kind, For: u.For, Asks: u.Ask, Unreadable: u.Unreadable != ""}
			if i := slices.IndexFunc(rows, func(known Value) bool { return bytes.Equal(known.Digest, row.Digest) }); i >= 0 {
				rows[i].For = max(rows[i].For, u.For)
				rows[i].Asks = rows[i].Asks && u.Ask
			} else {
				rows = append(rows, row)
			}
		}
		return rows
	}
	for _, u := range of {
		if u.Unreadable != "" { // it equals no other value
			rand.Read(u.Hash[:])
		}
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

// refusing returns the digests for which another ticket can refuse the call.
func (v Values) refusing() [][]byte {
	return digestsOf(slices.DeleteFunc(slices.Clone(v.Equal), func(row Value) bool { return row.Asks }))
}

func digestsOf(rows []Value) (out [][]byte) {
	for _, row := range rows {
		out = append(out, row.Digest)
	}
	return out
}
