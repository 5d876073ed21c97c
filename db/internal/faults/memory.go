package faults

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/internal/incident"
)

// maxSuccesses is for how many paths a process remembers its latest success.
const maxSuccesses = 4096

// Memory has this process's latest signs that no ticket commits. It is safe for concurrent use.
type Memory struct {
	successes *lru.Cache[signKey, incident.Sign]

	mu sync.Mutex
	// responses has the latest sign that is no failure, and failures those since the last flush. Both are by upstream.
	responses map[string]incident.Sign
	failures  map[string]map[signKey]incident.Sign
	// losses counts the calls without a ticket that have failed since the last flush, by upstream.
	losses map[string]incident.Sign
}

type signKey struct {
	upstream, path string
	cause          incident.Cause
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory {
	successes, _ := lru.New[signKey, incident.Sign](maxSuccesses) // fails only for a size below 1
	return &Memory{
		successes: successes, responses: make(map[string]incident.Sign),
		failures: make(map[string]map[signKey]incident.Sign), losses: make(map[string]incident.Sign),
	}
}

// Note remembers a sign until the next flush.
func (m *Memory) Note(s incident.Sign) {
	key := signKey{upstream: s.Upstream, path: s.Path, cause: s.Cause}
	if s.Success {
		m.successes.Add(key, s)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.Allowed > 0 {
		s.Allowed += m.losses[s.Upstream].Allowed
		m.losses[s.Upstream] = s
		return
	}
	if s.Cause == "" {
		if s.Began.After(m.responses[s.Upstream].Began) {
			m.responses[s.Upstream] = s
		}
		return
	}
	if m.failures[s.Upstream] == nil {
		m.failures[s.Upstream] = make(map[signKey]incident.Sign)
	}
	if len(m.failures[s.Upstream]) >= incident.MaxPaths {
		key.path = "" // the latest failure of each cause is always kept
	}
	m.failures[s.Upstream][key] = s
}

// take returns the signs that can matter to the records, and forgets the failures.
func (m *Memory) take(active Records) (signs []incident.Sign) {
	for name, r := range active {
		for _, path := range r.Failures.Paths {
			if s, ok := m.successes.Get(signKey{upstream: name, path: path}); ok {
				signs = append(signs, s)
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, failures := range m.failures {
		signs = slices.AppendSeq(signs, maps.Values(failures))
	}
	signs = slices.AppendSeq(signs, maps.Values(m.losses))
	clear(m.failures)
	clear(m.losses)
	return slices.AppendSeq(signs, maps.Values(m.responses))
}

// Flush applies the pending signs and those of m. It does not query the database if the status shows that none matters.
func (m *Memory) Flush(ctx context.Context, pool *pgxpool.Pool, status Status, now time.Time) error {
	signs := m.take(status.Active)
	if !status.Pending && len(status.Active.after(signs, now).changedSince(status.Active)) == 0 {
		return nil
	}
	return update(ctx, pool, signs, nil)
}
