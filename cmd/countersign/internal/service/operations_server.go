package service

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/pprof"
	"net/url"
	"slices"
	"strings"
	"time"

	"countersign/internal/deadline"
	"countersign/policy"
)

// operationsServer builds the server for metrics and profiles, which has its own listener. It returns nil without
// operations.listen.
func (s *Service) operationsServer() *http.Server {
	c := s.cfg.Policy.Operations
	if c.Listen == "" {
		return nil
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.telemetry.Metrics())
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	return &http.Server{
		Addr: c.Listen, Handler: requireToken(c.Token.Reveal(), mux), ReadHeaderTimeout: deadline.Of(5 * time.Second),
		WriteTimeout: 2 * time.Minute, // a profile runs for as long as the request asks
		IdleTimeout:  2 * time.Minute, MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug),
	}
}

// withMetrics adds /metrics to the main listener if there is an operations.token and no operations.listen.
func (s *Service) withMetrics(next http.Handler) http.Handler {
	c := s.cfg.Policy.Operations
	if c.Listen != "" || c.Token.IsZero() {
		return next
	}
	metrics := requireToken(c.Token.Reveal(), s.telemetry.Metrics())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/metrics" && !s.isUpstreamHost(r.Host) {
			metrics.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// isUpstreamHost reports whether a Host header selects an upstream, which may have a /metrics of its own.
func (s *Service) isUpstreamHost(host string) bool {
	host = strings.ToLower(host)
	name := strings.TrimSuffix((&url.URL{Host: host}).Hostname(), ".")
	return slices.ContainsFunc(s.config.snapshot().Upstreams, func(u policy.Upstream) bool {
		return slices.Contains(u.Hosts, host) || slices.Contains(u.Hosts, name)
	})
}

// requireToken rejects requests without the bearer token. An empty token allows everyone.
func requireToken(token string, next http.Handler) http.Handler {
	if token == "" {
		return next
	}
	want := sha256.Sum256([]byte("Bearer " + token))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got := sha256.Sum256([]byte(r.Header.Get("Authorization")))
		if subtle.ConstantTimeCompare(got[:], want[:]) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "send operations.token as a bearer token", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// serveOperations starts the operations server. A later error is sent to failed.
func (s *Service) serveOperations(ctx context.Context, failed chan<- error) error {
	if s.operations == nil {
		return nil
	}
	l, err := Listen(ctx, s.operations.Addr, "operations.listen")
	if err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, func() { _ = s.operations.Close() })
	s.cfg.Log.InfoContext(ctx, "metrics and profiles", slog.String("address", l.Addr().String()))
	go func() { failed <- s.operations.Serve(l) }()
	return nil
}

func (s *Service) closeTelemetry() {
	ctx, cancel := context.WithTimeout(context.Background(), deadline.Of(5*time.Second))
	defer cancel()
	if err := s.telemetry.Close(ctx); err != nil {
		s.cfg.Log.Warn("cannot export the last traces", slog.Any("error", fmt.Errorf("close: %w", err)))
	}
}

// background returns a context that ends when the service closes.
func (s *Service) background() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	s.cleanups = append(s.cleanups, cancel)
	return ctx
}
