package jobs

import (
	"context"
	"errors"
	"sync"
	"time"

	"countersign/db"
)

// unhurriedCooldown is that of the queues of what people see in Slack. Nobody sees the difference, and jobs that come at the same time are
// worked together.
const unhurriedCooldown = 50 * time.Millisecond

// gatherWorkers is how many of those jobs are taken at once, and so worked with a few statements.
const gatherWorkers = 128

// updateCooldown and updateWorkers are the same for changes to cards, of which a ticket has several within moments. The first after a
// pause is shown at once. updatesAtOnce is how many tickets are read for them at a time.
const (
	updateCooldown = 4 * unhurriedCooldown
	updateWorkers  = 4 * gatherWorkers
	updatesAtOnce  = 1024
)

// cardsRest and longestRest bound how busy bringing cards up to date may keep a process: it rests for four times as long as it has worked.
// What changes meanwhile is shown in one go, and Slack takes no more than about a change a second of a channel anyway.
const (
	cardsRest   = 4
	longestRest = 500 * time.Millisecond
)

// gatherFor is how long the first job of a fetch waits for the others, or it would have a round to itself.
const gatherFor = time.Millisecond

// errPanicked is how a round ended whose work panicked.
var errPanicked = errors.New("working several jobs together panicked")

// gatherer works jobs of one kind together: whoever comes while some are at work waits and goes with the next.
type gatherer[T any] struct {
	work func(context.Context, []T) error
	// rest is how many times as long as a round took nobody begins the next. Zero: it begins at once.
	rest int
	// linger is how long a round waits for more at least.
	linger time.Duration

	mu   sync.Mutex
	next *round[T]
	last <-chan struct{} // ends with the round before the next
	free time.Time       // when there is rest enough
}

type round[T any] struct {
	all     []T
	members int
	before  <-chan struct{} // nil: it is the first
	done    chan struct{}
	err     error
}

// do returns when what it was given was worked. What could not be worked together is worked by whoever brought it, so that one of them that
// never can be harms no other; doing it twice is doing it once.
func (g *gatherer[T]) do(ctx context.Context, some ...T) error {
	g.mu.Lock()
	mine, leads := g.next, g.next == nil
	if leads {
		mine = &round[T]{before: g.last, done: make(chan struct{})}
		g.next, g.last = mine, mine.done
	}
	mine.all, mine.members = append(mine.all, some...), mine.members+1
	g.mu.Unlock()
	if leads {
		g.run(ctx, mine)
	}
	select {
	case <-mine.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if mine.err == nil || mine.members == 1 || errors.Is(mine.err, db.ErrUnavailable) {
		return mine.err
	}
	return g.work(ctx, some)
}

// run works a round. It is not called off with the one job that happened to come first.
func (g *gatherer[T]) run(ctx context.Context, r *round[T]) {
	if r.before != nil {
		<-r.before
	}
	defer close(r.done)
	<-time.After(max(time.Until(g.free), g.linger)) //nolint:forbidigo // how long work took is no fact that anybody keeps
	g.mu.Lock()
	g.next = nil
	g.mu.Unlock()
	defer g.restAfter(time.Now()) //nolint:forbidigo // likewise
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobTimeout)
	defer cancel()
	r.err = errPanicked
	defer func() {
		if r.members > 1 {
			_ = recover() // it will again, where it belongs
		}
	}()
	r.err = g.work(ctx, r.all)
}

// restAfter has the next round begin when there was rest enough from one that began then.
func (g *gatherer[T]) restAfter(began time.Time) {
	now := time.Now() //nolint:forbidigo // as in run
	g.free = now.Add(min(time.Duration(g.rest)*now.Sub(began), longestRest))
}
