package credexec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"countersign/internal/egress"
)

const (
	// DefaultTimeout is the default of Config.Timeout.
	DefaultTimeout = 10 * time.Second
	// minAgeOnRefusal is how old a value must be for Refused to drop it. Otherwise an upstream that refuses every call
	// would cause a program run for each one.
	minAgeOnRefusal = 10 * time.Second
	// maxCached bounds the number of cached values.
	maxCached = 1000
)

// Config configures a Source.
type Config struct {
	// Timeout bounds one run of a program. Zero: 10 s.
	Timeout time.Duration
	// Now is required. It measures the age of cached values.
	Now func() time.Time
}

// Command is a program that prints a credential.
type Command struct {
	// Argv is the program and its arguments. The program is looked up in PATH, and no shell is run.
	Argv []string
	// Prefix is put before the output.
	Prefix string
	// Cache is how long the output is reused. With zero, only concurrent reads share a run.
	Cache time.Duration

	env []string
}

// WithEnv gives the program NAME=value pairs in addition to PATH, HOME and LANG.
func WithEnv(c Command, env []string) Command {
	c.env = env
	return c
}

func (c Command) key() string { return fmt.Sprintf("%q %q", c.Argv, c.env) }

// Source gets credentials from programs. It is safe for concurrent use.
type Source struct {
	timeout time.Duration
	now     func() time.Time

	mu    sync.Mutex
	cache map[string]*result
}

// result is one run of a program. Its other fields are set before done is closed.
type result struct {
	done  chan struct{}
	value string
	err   error
	at    time.Time // when the program ended
}

// New returns a Source, or an error that names the missing field.
func New(c Config) (*Source, error) {
	if c.Now == nil {
		return nil, errors.New("credential.New: Now is required")
	}
	return &Source{timeout: cmp.Or(c.Timeout, DefaultTimeout), now: c.Now, cache: make(map[string]*result)}, nil
}

// Read returns a program's output after the prefix. Concurrent reads share one run, which continues if one of their
// contexts ends. Every error wraps ErrUnavailable. Failures are not cached.
func (s *Source) Read(ctx context.Context, c Command) (egress.Secret, error) {
	r := s.start(ctx, c)
	select {
	case <-r.done:
	case <-ctx.Done():
		return egress.Secret{}, errors.Join(ErrUnavailable, ctx.Err())
	}
	if r.err != nil {
		return egress.Secret{}, r.err
	}
	return egress.NewSecret(c.Prefix + r.value), nil
}

// start returns the cached or running result, or starts the program.
func (s *Source) start(ctx context.Context, c Command) *result {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r, ok := s.cache[c.key()]; ok && r.usable(s.now(), c.Cache) {
		return r
	}
	s.makeRoom()
	r := &result{done: make(chan struct{})}
	s.cache[c.key()] = r
	go s.read(context.WithoutCancel(ctx), c, r)
	return r
}

// usable reports whether a run is in progress, or has succeeded recently enough.
func (r *result) usable(now time.Time, cache time.Duration) bool {
	select {
	case <-r.done:
		return r.err == nil && now.Sub(r.at) < cache
	default:
		return true
	}
}

// makeRoom empties a full cache. Waiting reads keep their results.
func (s *Source) makeRoom() {
	if len(s.cache) >= maxCached {
		s.cache = make(map[string]*result)
	}
}

func (s *Source) read(ctx context.Context, c Command, r *result) {
	defer close(r.done)
	r.value, r.err = runForHeader(ctx, c, s.timeout)
	r.at = s.now()
}

// Refused reports that an upstream rejected a program's output. The credential may have been rotated early, so the next
// read runs the program again, unless the output is only seconds old.
func (s *Source) Refused(c Command) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, ok := s.cache[c.key()]
	if !ok {
		return
	}
	select {
	case <-r.done:
		if s.now().Sub(r.at) >= minAgeOnRefusal {
			delete(s.cache, c.key())
		}
	default:
	}
}
