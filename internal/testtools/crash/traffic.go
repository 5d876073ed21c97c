package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

// answerWithin is how long callers wait for an answer. None is to take so long.
const answerWithin = 10 * time.Second

// traffic is what one caller has sent at a steady rate, whatever became of it.
type traffic struct {
	to    string // an address; "": the replicas in turn
	wires wires
	began time.Time
	rate  float64 // at which it was sent in fact

	mu      sync.Mutex
	answers map[int]int // by status; 0: none
	bare    int         // 429 and 503 that do not say when to come again
	took    []time.Duration
	settled []time.Duration      // likewise, of what was sent after the onset
	sent    map[string]time.Time // by path, what was taken
	why     string               // of one that had no answer
}

const (
	// allowed is the method of calls that need nobody's yes, waiting of those that wait for people until they expire.
	allowed, waiting = http.MethodGet, http.MethodPut
)

// send submits calls of a method, so many a second, and returns when each has its answer.
func (w *world) send(ctx context.Context, name, key, method string, rate float64, during time.Duration) *traffic {
	return w.sendTo(ctx, "", name, key, method, rate, during)
}

func newTraffic(to string) *traffic {
	return &traffic{to: to, began: time.Now(), answers: make(map[int]int), sent: make(map[string]time.Time)}
}

func (w *world) sendTo(ctx context.Context, to, name, key, method string, rate float64, during time.Duration) *traffic {
	t := newTraffic(to)
	defer t.wires.close()
	var all sync.WaitGroup
	began := time.Now()
	for n := 0; ctx.Err() == nil && n < int(rate*during.Seconds()); n++ {
		// Anywhere within its turn: at even steps a caller meets what the service does every second each time, or never.
		if due := time.Duration((float64(n) + rand.Float64()) / rate * float64(time.Second)); due > time.Since(began) {
			time.Sleep(due - time.Since(began))
		}
		all.Go(func() { w.sendOne(ctx, t, key, method, fmt.Sprintf("%s-%d", name, n), n) })
	}
	t.rate = rate * during.Seconds() / max(time.Since(began), during).Seconds()
	all.Wait()
	return t
}

func (w *world) sendOne(ctx context.Context, t *traffic, key, method, name string, n int) {
	s := &submission{Key: name, Method: method, Path: "/billing/ok/" + name, Tickets: make(map[string]bool)}
	w.mu.Lock()
	w.submissions = append(w.submissions, s)
	w.mu.Unlock()
	call := fmt.Sprintf(`"upstream":"billing","method":%q,"path":"/ok/%s"`, method, name)
	if method == waiting {
		call += `,"body":{}`
	}
	if key == w.key {
		call += `,"callback":{"url":"` + w.receiver + `/hook"}`
	}
	began := time.Now()
	var status int
	var again string
	var taken opened
	resp, text, err := t.wires.submit(ctx, cmp.Or(t.to, w.replicas[n%len(w.replicas)].Addr), key, name, "{"+call+"}") //nolint:bodyclose // read and closed there
	if err == nil {
		status, again = resp.StatusCode, resp.Header.Get("Retry-After")
		if status == http.StatusAccepted {
			err = json.Unmarshal(text, &taken)
		} else if status != http.StatusTooManyRequests && status != http.StatusServiceUnavailable {
			err = fmt.Errorf("%d %s", status, text)
		}
	}
	took := time.Since(began)
	if taken.ID != "" {
		w.mu.Lock()
		s.Tickets[taken.ID] = true
		w.mu.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.answers[status]++
	t.took = append(t.took, took)
	if began.Sub(t.began) > onset {
		t.settled = append(t.settled, took)
	}
	if err != nil {
		t.why = err.Error()
	}
	if taken.ID != "" {
		t.sent[s.Path] = began
	} else if status != 0 && again == "" {
		t.bare++
	}
}

// clean reports whether each answer was one that a caller can go on with.
func (t *traffic) clean() bool {
	return t.bare == 0 && t.answers[202]+t.answers[429]+t.answers[503] == len(t.took)
}

func (t *traffic) String() string {
	text := fmt.Sprintf("sent=%d 202=%d 429=%d 503=%d", len(t.took), t.answers[202], t.answers[429], t.answers[503])
	if !t.clean() {
		text += fmt.Sprintf(" other=%d (%.200s)", len(t.took)-t.answers[202]-t.answers[429]-t.answers[503]+t.bare, t.why)
	}
	return text + fmt.Sprintf(" slowest=%s", brief(slices.Max(append(t.took, 0))))
}

// calls are how long each call took from its submit to the upstream; those that have not come are left out.
func (w *world) calls(t *traffic) (took []time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.arrivals {
		if began, ok := t.sent[a.Path]; ok {
			took = append(took, a.At.Sub(began))
		}
	}
	return took
}

// p99 of what was measured; zero for nothing.
func p99(took []time.Duration) time.Duration {
	if len(took) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(took))
	return sorted[len(sorted)*99/100]
}

func brief(d time.Duration) string {
	switch {
	case d < time.Second:
		return d.Round(100 * time.Microsecond).String()
	default:
		return d.Round(10 * time.Millisecond).String()
	}
}
