package audit

import (
	"errors"
	"fmt"
	"io"
	"iter"

	"countersign/internal/concurrency/parallel"
)

// chunkBytes is the minimum size of the lines that one worker parses at a time.
const chunkBytes = 128 << 10

// parseAhead yields chunks of parsed lines in order, while workers parse the next ones. A read error is the last item.
func parseAhead[V any](l *lines, workers int, parse func([]byte) V) iter.Seq2[[]V, error] {
	return func(yield func([]V, error) bool) {
		var failed error
		chunks := func(yield func([][]byte) bool) {
			for failed == nil {
				var chunk [][]byte
				for size := 0; size < chunkBytes; {
					var line []byte
					if line, failed = l.next(); failed != nil {
						break
					}
					chunk, size = append(chunk, line), size+len(line)+1
				}
				if !yield(chunk) {
					return
				}
			}
		}
		for parsed := range parallel.Map(workers, chunks, func(chunk [][]byte) []V {
			parsed := make([]V, len(chunk))
			for i, line := range chunk {
				parsed[i] = parse(line)
			}
			return parsed
		}) {
			if !yield(parsed, nil) {
				return
			}
		}
		if !errors.Is(failed, io.EOF) {
			yield(nil, failed)
		}
	}
}

// parsedLines reads the rows of one part, and reports its malformed lines.
type parsedLines[V any] struct {
	v     *verification
	part  string
	pull  func() ([]parsedLine[V], error, bool)
	chunk []parsedLine[V] // read and not yet consumed
	// failed means that the part could not be read to its end.
	failed bool
}

type parsedLine[V any] struct {
	row V
	err error
}

func newParsedLines[V any](v *verification, part string) *parsedLines[V] {
	pull, stop := iter.Pull2(parseAhead(v.b.lines(part), v.c.Workers, func(line []byte) (x parsedLine[V]) {
		x.err = parseLine(line, &x.row)
		return x
	}))
	v.stops = append(v.stops, stop)
	return &parsedLines[V]{v: v, part: part, pull: pull}
}

// peek returns the current row without consuming it, or nil after the last.
func (l *parsedLines[V]) peek() *V {
	for !l.failed {
		var err error
		switch {
		case len(l.chunk) == 0:
			var more bool
			l.chunk, err, more = l.pull()
			if !more {
				return nil
			}
			l.failed = err != nil
		case l.chunk[0].err == nil:
			return &l.chunk[0].row
		default:
			err = l.chunk[0].err
			l.drop()
		}
		if err != nil {
			l.v.unreadable(fmt.Errorf("%s: %w", l.part, err))
		}
	}
	return nil
}

// drop consumes the current row.
func (l *parsedLines[V]) drop() { l.chunk = l.chunk[1:] }
