package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

// responseTimeout is how long a caller waits for a response.
const responseTimeout = 10 * time.Second

// traffic is the calls that one caller sent at a steady rate, and their responses.
type traffic struct {
	conns connPool
	rate  float64 // the actual rate

	mu       sync.Mutex
	statuses map[int]int // by status; 0 means no response
	bare     int         // 429 and 503 without Retry-After
	took     []time.Duration
	why      string // the last error
}

const (
	// A rule allows calls with the method allowed. Calls with the method waiting stay pending until they expire.
	allowed, waiting = http.MethodGet, http.MethodPut
)

// send submits calls at a rate per second, and returns when each has a response.
func (w *peers) send(ctx context.Context, name, key, method string, rate float64, during time.Duration) *traffic {
	t := &traffic{statuses: make(map[int]int)}
	defer t.conns.close()
	var all sync.WaitGroup
	began := time.Now()
	for n := 0; ctx.Err() == nil && n < int(rate*during.Seconds()); n++ {
		// Add jitter. At even intervals, a caller would always or never coincide with the service's periodic work.
		if due := time.Duration((float64(n) + rand.Float64()) / rate * float64(time.Second)); due > time.Since(began) {
			time.Sleep(due - time.Since(began))
		}
		all.Go(func() { w.sendOne(ctx, t, key, method, fmt.Sprintf("%s-%d", name, n), n) })
	}
	t.rate = rate * during.Seconds() / max(time.Since(began), during).Seconds()
	all.Wait()
	return t
}

func (w *peers) sendOne(ctx context.Context, t *traffic, key, method, name string, n int) {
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
	var retryAfter string
	var taken opened
	resp, text, err := t.conns.submit(ctx, w.replicas[n%len(w.replicas)].Addr, key, name, "{"+call+"}") //nolint:bodyclose // read and closed there
	if err == nil {
		status, retryAfter = resp.StatusCode, resp.Header.Get("Retry-After")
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
	t.statuses[status]++
	t.took = append(t.took, took)
	if err != nil {
		t.why = err.Error()
	}
	if taken.ID == "" && status != 0 && retryAfter == "" {
		t.bare++
	}
}

// clean reports whether every response was 202, or a 429 or 503 with Retry-After.
func (t *traffic) clean() bool {
	return t.bare == 0 && t.statuses[202]+t.statuses[429]+t.statuses[503] == len(t.took)
}

func (t *traffic) String() string {
	text := fmt.Sprintf("sent=%d 202=%d 429=%d 503=%d", len(t.took), t.statuses[202], t.statuses[429], t.statuses[503])
	if !t.clean() {
		text += fmt.Sprintf(" other=%d (%.200s)", len(t.took)-t.statuses[202]-t.statuses[429]-t.statuses[503]+t.bare, t.why)
	}
	return text + fmt.Sprintf(" slowest=%s", brief(slices.Max(append(t.took, 0))))
}

// p99 returns the 99th percentile, or zero for no values.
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
