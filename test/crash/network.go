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
	"countersign/test/harness"
)

// healsWithin is how soon the replicas must be ready again after their connections go silent.
const healsWithin = 10 * time.Second

// networkFaults affect the connections between the replicas and Postgres.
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
		toxic("responses 50 to 250 ms late", `"type": "latency", "attributes": {"latency": 150, "jitter": 100}`),
		toxic("half of the connections reset", `"type": "reset_peer", "toxicity": 0.5`),
		toxic("responses cut after 4 kB", `"type": "limit_data", "attributes": {"bytes": 4000}`),
		toxic("no responses, then cut", `"type": "timeout"`),
	}
}

func startToxiproxy(target string) (*toxiproxy.Proxy, error) {
	p := toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), "postgres", "127.0.0.1:0", target)
	return p, p.Start()
}

// toxic disturbs the responses of Postgres for two seconds. members are the JSON members of a toxiproxy toxic.
func toxic(name, members string) fault {
	return fault{name: "toxiproxy: " + name, during: func(ctx context.Context, c *campaign) error {
		c.pause()
		toxics := c.postgres.toxiproxy.Toxics
		if _, err := toxics.AddToxicJson(strings.NewReader("{" + members + "}")); err != nil {
			return err
		}
		time.Sleep(2 * time.Second)
		toxics.ResetToxics(ctx)
		return nil
	}}
}

// cutCommits cuts connections at COMMIT, alternately before and after Postgres receives it.
func cutCommits(_ context.Context, c *campaign) error {
	var seen atomic.Int64
	defer c.postgres.proxy.AtCommit(func() dbtest.Fate {
		return map[int64]dbtest.Fate{1: dbtest.Unanswered, 6: dbtest.Lost}[seen.Add(1)%10]
	})()
	time.Sleep(2 * time.Second)
	if seen.Load() == 0 {
		return errors.New("the proxy saw no commit, so the fault was not injected")
	}
	return nil
}

// halfOpen silences the open connections without closing them. The replicas must detect that.
func halfOpen(ctx context.Context, c *campaign) error {
	c.pause()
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
