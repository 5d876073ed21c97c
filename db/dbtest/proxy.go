package dbtest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Proxy is a TCP proxy for Postgres. It injects the faults that need to know the protocol, or to tell old connections
// from new ones.
type Proxy struct {
	// Addr is where clients connect to.
	Addr string
	// Delay is added to each round trip. Set it before the first connection.
	Delay   time.Duration
	Traffic Traffic

	atCommit atomic.Pointer[func() Fate]

	mu     sync.Mutex
	target string
	links  map[*link]bool
}

// Fate is what the proxy does with a COMMIT.
type Fate int

// A commit is passed on, or its connection is cut before or after it has reached Postgres.
const (
	Passed Fate = iota
	Lost
	Unanswered
)

type link struct {
	client, server net.Conn
	silent         atomic.Bool
}

// NewProxy listens on loopback until ctx ends.
func NewProxy(ctx context.Context, target string) (*Proxy, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &Proxy{Addr: l.Addr().String(), target: target, links: make(map[*link]bool)}
	context.AfterFunc(ctx, func() { _ = l.Close(); p.CutAll() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(ctx, conn)
		}
	}()
	return p, nil
}

// LeadTo sets the target of new connections.
func (p *Proxy) LeadTo(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// AtCommit calls fate for each COMMIT, from many goroutines, until stop is called.
func (p *Proxy) AtCommit(fate func() Fate) (stop func()) {
	p.atCommit.Store(&fate)
	return func() { p.atCommit.Store(nil) }
}

// CutAll closes all open connections.
func (p *Proxy) CutAll() { p.each(func(l *link) { _, _ = l.client.Close(), l.server.Close() }) }

// Silence makes all open connections half-open, as a failover or a firewall does. No data passes, and neither end learns
// that the other has closed. New connections work.
func (p *Proxy) Silence() { p.each(func(l *link) { l.silent.Store(true) }) }

func (p *Proxy) each(do func(*link)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		do(l)
	}
}

func (p *Proxy) serve(ctx context.Context, client net.Conn) {
	p.mu.Lock()
	target := p.target
	p.mu.Unlock()
	server, err := (&net.Dialer{}).DialContext(ctx, "tcp", target)
	if err != nil {
		_ = client.Close()
		return
	}
	l := &link{client: client, server: server}
	defer p.track(l)()
	var commits Commits
	count := p.Traffic.counter()
	var both sync.WaitGroup
	both.Go(func() { l.forward(client, server, func([]byte) Fate { return Passed }) })
	l.forward(server, client, func(sent []byte) Fate {
		count(sent)
		time.Sleep(p.Delay) //nolint:forbidigo // the network takes real time
		if fate := p.atCommit.Load(); commits.In(sent) && fate != nil {
			return (*fate)()
		}
		return Passed
	})
	both.Wait()
}

func (p *Proxy) track(l *link) (untrack func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links[l] = true
	return func() {
		_, _ = l.client.Close(), l.server.Close()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.links, l)
	}
}

// forward copies one direction of a link, unless the link is silent or fateOf drops the data.
func (l *link) forward(to, from net.Conn, fateOf func([]byte) Fate) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			break
		}
		if l.silent.Load() {
			continue
		}
		fate := fateOf(buffer[:n])
		if fate != Passed {
			_ = from.Close()
		}
		if fate != Lost {
			_, _ = to.Write(buffer[:n]) // the other direction notices a failure
		}
	}
	if !l.silent.Load() {
		_ = to.Close()
	}
}
