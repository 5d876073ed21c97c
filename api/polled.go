package api

import (
	"sync"

	"countersign/approvals"
	"countersign/policy"
)

const (
	// polledBytes bounds what is kept of tickets that are polled: some 15,000 of the usual size.
	polledBytes = 24 << 20
	// renderingBytes is about what one takes besides its facts.
	renderingBytes = 256
)

// polled keeps renderings that were made under one configuration. The zero value is empty.
type polled struct {
	mu     sync.Mutex
	config *policy.Config
	byID   map[string]*rendering
	bytes  int
}

func (c *polled) find(id string, config *policy.Config) *rendering {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.config != config {
		return nil
	}
	return c.byID[id]
}

// keep makes room by chance. Clients go round their tickets, so that the one asked for longest ago is the next to be: with a few too
// many, dropping that one would leave none to be found.
func (c *polled) keep(id string, config *policy.Config, p *rendering) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.config != config {
		c.config, c.byID, c.bytes = config, make(map[string]*rendering), 0
	}
	c.remove(id)
	c.byID[id] = p
	c.bytes += len(p.facts) + renderingBytes
	for other := range c.byID {
		if c.bytes <= polledBytes {
			return
		}
		c.remove(other)
	}
}

// drop forgets a ticket if it waits for nobody any more.
func (c *polled) drop(t approvals.Ticket) {
	if awaitsPeople(t) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(t.ID)
}

func (c *polled) remove(id string) {
	if p, there := c.byID[id]; there {
		c.bytes -= len(p.facts) + renderingBytes
		delete(c.byID, id)
	}
}
