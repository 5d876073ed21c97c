package faults

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/internal/incident"
	"countersign/internal/lru"
)

// maxSuccesses is for how many paths a process remembers its latest success.
const maxSuccesses = 4096

// Memory has this process's latest observations that no ticket commits. It is safe for concurrent use.
type Memory struct {
	successes lru.Cache[pathKey, incident.Observation]

	mu sync.Mutex
	// responses has the latest observation that is no failure, and failures those since the last flush. Both are by upstream.
	responses map[string]incident.Observation
	failures  map[string]map[pathKey]incident.Observation
	// losses counts the calls without a ticket that have failed since the last flush, by upstream.
	losses map[string]incident.Observation
}

type pathKey struct {
	upstream, path string
	cause          incident.Cause
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory {
	return &Memory{
		successes: lru.New[pathKey, incident.Observation](maxSuccesses), responses: make(map[string]incident.Observation),
		failures: make(map[string]map[pathKey]incident.Observation), losses: make(map[string]incident.Observation),
	}
}

// Note remembers an observation until the next flush.
func (m *Memory) Note(o incident.Observation) {
	key := pathKey{upstream: o.Upstream, path: o.Path, cause: o.Cause}
	if o.Success {
		m.successes.Add(key, o)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if o.Allowed > 0 {
		o.Allowed += m.losses[o.Upstream].Allowed
		m.losses[o.Upstream] = o
		return
	}
	if o.Cause == "" {
		if o.Began.After(m.responses[o.Upstream].Began) {
			m.responses[o.Upstream] = o
		}
		return
	}
	if m.failures[o.Upstream] == nil {
		m.failures[o.Upstream] = make(map[pathKey]incident.Observation)
	}
	if len(m.failures[o.Upstream]) >= incident.MaxPaths {
		key.path = "" // the latest failure of each cause is always kept
	}
	m.failures[o.Upstream][key] = o
}

// take returns the observations that can matter to the records, and forgets the failures.
func (m *Memory) take(active Records) (observations []incident.Observation) {
	for name, r := range active {
		for _, path := range r.Failures.Paths {
			if o, ok := m.successes.Get(pathKey{upstream: name, path: path}); ok {
				observations = append(observations, o)
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, failures := range m.failures {
		observations = slices.AppendSeq(observations, maps.Values(failures))
	}
	observations = slices.AppendSeq(observations, maps.Values(m.losses))
	clear(m.failures)
	clear(m.losses)
	return slices.AppendSeq(observations, maps.Values(m.responses))
}

// Flush applies the pending observations and those of m. It does not query the database if the status shows that none matters.
func (m *Memory) Flush(ctx context.Context, pool *pgxpool.Pool, status Status, now time.Time) error {
	observations := m.take(status.Active)
	if !status.Pending && len(status.Active.after(observations, now).changedSince(status.Active)) == 0 {
		return nil
	}
	return update(ctx, pool, observations, nil)
}
