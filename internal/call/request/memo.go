package request

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	"countersign/approvals"
	"countersign/internal/lru"
)

const memoSize = 1024

// Memo caches the results of one search in calls, and keeps no part of a call. A ticket's plan is made again for each
// decision, card and attempt, and hashing a body is much faster than searching it.
type Memo[T any] struct {
	results lru.Cache[[sha256.Size]byte, T]
}

// NewMemo returns an empty Memo.
func NewMemo[T any]() Memo[T] { return Memo[T]{lru.New[[sha256.Size]byte, T](memoSize)} }

// Get returns the result of search, which must depend only on the call and on args.
func (m Memo[T]) Get(call approvals.Call, args []string, search func() T) T {
	h := sha256.New()
	write := func(texts ...string) {
		for _, text := range texts {
			_, _ = h.Write(append(binary.BigEndian.AppendUint64(nil, uint64(len(text))), text...))
		}
	}
	write(call.Method, call.Path, call.Query, strconv.Itoa(len(args)), strconv.Itoa(len(call.Headers)))
	write(args...)
	for _, header := range call.Headers {
		write(header.Name, header.Value)
	}
	_, _ = h.Write(call.Body)
	key := [sha256.Size]byte(h.Sum(nil))
	result, known := m.results.Get(key)
	if !known {
		result = search()
		m.results.Add(key, result)
	}
	return result
}
