package cli

import (
	"fmt"
	"iter"

	"countersign/internal/text/plural"
)

const (
	defaultLimit = 50
	maxLimit     = 100_000
	maxPageSize  = 200
)

// pageSizeFor returns the page size for a list of limit items. One more item shows whether the list is cut.
func pageSizeFor(limit int) int { return min(limit+1, maxPageSize) }

// upTo yields the first items of a list. If the list has more, it says so on standard error.
func upTo[T any](env environment, limit int, items iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		count := 0
		for item, err := range items {
			if err == nil && count == limit {
				_, _ = fmt.Fprintf(env.stderr, "The list is cut after %s, and there are more. Raise --limit, or add a filter.\n", plural.Count(limit, "row", "rows"))
				return
			}
			count++
			if !yield(item, err) {
				return
			}
		}
	}
}
