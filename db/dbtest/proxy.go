package dbtest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
)

// Proxy stands between clients and Postgres, and does to connections what takes knowing the protocol, or telling old ones from new.
type Proxy struct {
	// Addr is where clients connect to.
	Addr string

	atCommit atomic.Pointer[func() Fate]

	mu     sync.Mutex
	target string
	links  map[*link]bool
}

// Fate is what becomes of a COMMIT.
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

// LeadTo says where new connections go.
func (p *Proxy) LeadTo(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// AtCommit has fate asked about each COMMIT, on many goroutines, until stop is called.
func (p *Proxy) AtCommit(fate func() Fate) (stop func()) {
	p.atCommit.Store(&fate)
	return func() { p.atCommit.Store(nil) }
}

// CutAll closes every connection that there is.
func (p *Proxy) CutAll() { p.each(func(l *link) { _, _ = l.client.Close(), l.server.Close() }) }

// Silence leaves every connection that there is half-open, as a failover or a firewall that has forgotten them does: nothing passes any
// more, and neither end hears that the other has closed. New ones work.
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
	defer p.know(l)()
	var commits Commits
	var both sync.WaitGroup
	both.Go(func() { l.carry(client, server, func([]byte) Fate { return Passed }) })
	l.carry(server, client, func(said []byte) Fate {
		if fate := p.atCommit.Load(); commits.In(said) && fate != nil {
			return (*fate)()
		}
		return Passed
	})
	both.Wait()
}

func (p *Proxy) know(l *link) (forget func()) {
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

// carry passes on what one end says, as far as it is let.
func (l *link) carry(to, from net.Conn, fateOf func([]byte) Fate) {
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
			_, _ = to.Write(buffer[:n]) // whoever reads from there finds out
		}
	}
	if !l.silent.Load() {
		_ = to.Close()
	}
}
