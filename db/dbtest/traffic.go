package dbtest

import (
	"encoding/binary"
	"sync/atomic"
)

// Traffic counts what clients ask of Postgres. pg_stat_statements cannot: it misses a prepared BEGIN or COMMIT, and counts
// the checks of deferred constraints.
type Traffic struct{ Statements, RoundTrips atomic.Int64 }

// counter returns a function that counts the bytes which a client sends on one unencrypted connection.
func (t *Traffic) counter() func(sent []byte) {
	const headerSize = 5 // a message's type and length
	header := []byte{0}  // the first message has no type
	skip := 0
	return func(sent []byte) {
		for len(sent) > 0 {
			if skip > 0 {
				n := min(skip, len(sent))
				skip, sent = skip-n, sent[n:]
				continue
			}
			header, sent = append(header, sent[0]), sent[1:]
			if len(header) == headerSize {
				t.count(header[0])
				skip, header = int(binary.BigEndian.Uint32(header[1:]))-4, header[:0]
			}
		}
	}
}

func (t *Traffic) count(kind byte) {
	const query, execute, sync = 'Q', 'E', 'S'
	if kind == query || kind == execute {
		t.Statements.Add(1)
	}
	if kind == query || kind == sync {
		t.RoundTrips.Add(1)
	}
}
