// Package parallel computes the items of a sequence on several processors and keeps their order.
package parallel

import "iter"

// Map yields f of each item, in order. It runs f on up to workers goroutines and reads that many items ahead.
// When the loop over it ends, every call of f has returned.
func Map[In, Out any](workers int, items iter.Seq[In], f func(In) Out) iter.Seq[Out] {
	return func(yield func(Out) bool) {
		var running []chan Out
		defer func() {
			for _, result := range running {
				<-result
			}
		}()
		oldest := func() Out {
			out := <-running[0]
			running = running[1:]
			return out
		}
		start := func(item In) {
			result := make(chan Out, 1)
			running = append(running, result)
			go func() { result <- f(item) }()
		}
		for item := range items {
			if len(running) < max(workers, 1) {
				start(item)
				continue
			}
			out := oldest()
			start(item) // the workers stay busy while the caller uses out
			if !yield(out) {
				return
			}
		}
		for len(running) > 0 {
			if !yield(oldest()) {
				return
			}
		}
	}
}
