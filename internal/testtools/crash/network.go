package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	toxiproxy "github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"

	"countersign/db/dbtest"
	"countersign/internal/testtools/harness"
)

// healsWithin is how soon the replicas have to work again when their connections have gone silent.
const healsWithin = 10 * time.Second

// networkFaults strike between the replicas and Postgres.
func networkFaults() []fault {
	return []fault{
		{name: "cut: one in five connections while it commits", during: cutCommits},
		{name: "cut: all connections to postgres, ten times", during: func(_ context.Context, c *campaign) error {
			for range 10 {
				time.Sleep(150 * time.Millisecond)
				c.postgres.proxy.CutAll()
			}
			return nil
		}},
		{name: "half-open: all connections go silent", during: halfOpen},
		toxic("answers 50 to 250 ms late", `"type": "latency", "attributes": {"latency": 150, "jitter": 100}`),
		toxic("half of the connections reset", `"type": "reset_peer", "toxicity": 0.5`),
		toxic("answers broken off after 4 kB", `"type": "limit_data", "attributes": {"bytes": 4000}`),
		toxic("no answers, then cut", `"type": "timeout"`),
	}
}

func startToxiproxy(target string) (*toxiproxy.Proxy, error) {
	p := toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), "postgres", "127.0.0.1:0", target)
	return p, p.Start()
}

// toxic does something to what Postgres answers, for two seconds. members are those of a toxic of toxiproxy's API.
func toxic(name, members string) fault {
	return fault{name: "toxiproxy: " + name, during: func(ctx context.Context, c *campaign) error {
		c.moment()
		toxics := c.postgres.toxiproxy.Toxics
		if _, err := toxics.AddToxicJson(strings.NewReader("{" + members + "}")); err != nil {
			return err
		}
		time.Sleep(2 * time.Second)
		toxics.ResetToxics(ctx)
		return nil
	}}
}

// cutCommits cuts connections as they commit, by turns before and after Postgres has heard it.
func cutCommits(_ context.Context, c *campaign) error {
	var seen atomic.Int64
	defer c.postgres.proxy.AtCommit(func() dbtest.Fate {
		return map[int64]dbtest.Fate{1: dbtest.Unanswered, 6: dbtest.Lost}[seen.Add(1)%10]
	})()
	time.Sleep(2 * time.Second)
	if seen.Load() == 0 {
		return errors.New("no commit was recognised, and nothing is shown")
	}
	return nil
}

// halfOpen silences the connections for good: the replicas have to find that out themselves.
func halfOpen(ctx context.Context, c *campaign) error {
	c.moment()
	c.postgres.proxy.Silence()
	ctx, cancel := context.WithTimeout(ctx, healsWithin)
	defer cancel()
	for _, r := range c.replicas {
		if err := harness.Until(ctx, func() (bool, error) { return r.Ready(ctx), nil }); err != nil {
			return fmt.Errorf("%s is not ready after %s: %w", r.Name, healsWithin, err)
		}
	}
	return nil
}
