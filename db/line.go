package db

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

// longestLine is how long the first of a caller's submits may have waited when another comes. Whoever is refused then
// can come again; whoever waited longer would have gone away before the answer.
const longestLine = 2 * time.Second

const (
	// crowd is how many submits are worth a second transaction while one is under way, and patience how long fewer wait for that to end:
	// each costs Postgres about as much as ten submits do.
	crowd    = 16
	patience = 5 * time.Millisecond
)

const (
	// eagerly is how many submits of one caller, in one count or the next, make what it asks for wait for what others do.
	eagerly    = 100
	countEvery = 10 * time.Second
)

// line is where submits wait for a committer: each caller's in their order, and callers in turn, so that one who
// submits more than can be written keeps waiting itself alone.
type line struct {
	most  int
	ready chan struct{} // somebody has come

	mu      sync.Mutex
	waiting int
	atWork  int            // committers
	callers []*callersLine // whose turn is next comes first
	// counts are how many submits each caller has handed in, before those until the count before this one.
	counts, before map[string]int
	counted        time.Time
}

type callersLine struct {
	caller  string
	submits []inLine
}

type inLine struct {
	*submitting
	since time.Time
}

func newLine(most, committers int) *line {
	return &line{most: most, ready: make(chan struct{}, committers)}
}

// join reports whether there was room. A full line still takes the first submit of a caller.
func (l *line) join(p *submitting) bool {
	now := time.Now() //nolint:forbidigo // how long somebody has waited, which no clock that is set can tell
	l.mu.Lock()
	defer l.mu.Unlock()
	caller := p.req.Submission.Caller
	if now.Sub(l.counted) > countEvery {
		l.counts, l.before, l.counted = make(map[string]int), l.counts, now
	}
	l.counts[caller]++
	p.behind = l.counts[caller]+l.before[caller] > eagerly
	at := slices.IndexFunc(l.callers, func(c *callersLine) bool { return c.caller == caller })
	if at < 0 {
		at = len(l.callers)
		l.callers = append(l.callers, &callersLine{caller: caller})
	} else if l.waiting >= l.most || now.Sub(l.callers[at].submits[0].since) > longestLine {
		return false
	}
	l.callers[at].submits = append(l.callers[at].submits, inLine{p, now})
	l.waiting++
	select {
	case l.ready <- struct{}{}:
	default: // every committer will look
	}
	return true
}

// take returns those whose turn it is, one of each caller after the other, for a committer that says done afterwards. Nobody: there is no
// one, or they wait for another committer, but not for longer than wait.
func (l *line) take(most int) (batch []*submitting, wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == 0 {
		return nil, 0
	}
	if l.atWork > 0 && l.waiting < crowd {
		if wait = patience - time.Since(l.oldest()); wait > 0 { //nolint:forbidigo // as in join
			return nil, wait
		}
	}
	for len(batch) < most && len(l.callers) > 0 {
		c := l.callers[0]
		l.callers = l.callers[1:]
		batch = append(batch, c.submits[0].submitting)
		c.submits[0] = inLine{}
		if c.submits = c.submits[1:]; len(c.submits) > 0 {
			l.callers = append(l.callers, c)
		}
	}
	l.waiting -= len(batch)
	l.atWork++
	return batch, 0
}

func (l *line) oldest() time.Time {
	first := l.callers[0].submits[0].since
	for _, c := range l.callers[1:] {
		if c.submits[0].since.Before(first) {
			first = c.submits[0].since
		}
	}
	return first
}

// done says that a committer has seen to those that it took.
func (l *line) done() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.atWork--
}

// letOthersJoin comes before a batch is taken. Go runs whoever was woken next, before all that are ready to hand in theirs, and the
// batch would be of one. Where nobody else is ready it takes no time.
func letOthersJoin() { runtime.Gosched() }
