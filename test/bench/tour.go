package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"countersign/internal/concurrency/sleep"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

// The tour times each thing that users call, one at a time, with small and large bodies and databases.

const tourConfig = `  - {name: echo, match: {upstream: billing, methods: [POST], path: "/echo/{id}"}, action: allow}
  - {name: one, match: {upstream: billing, methods: [POST]}, stages: [{name: security, need: [{from: [security], approvals: 1}]}]}
operators: [p00]
forms:
  - name: refund
    title: Refund
    for: [security]
    caller: bench
    fields: [{name: order, label: Order, type: text}]
    call: {upstream: billing, method: POST, path: /refunds, body: {order: "{{ fields.order }}"}}
`

const (
	smallBody = 100
	largeBody = 1_000_000 // with the rest of a submit, it stays below the limit of 1 MiB
	// A step runs up to mostRuns times, but starts no run after stepTime.
	mostRuns = 9
	stepTime = 3 * time.Second
	// gatedShare of the tickets in the database had two approvals and a callback. A rule allowed the others.
	gatedShare = 0.1
)

// tour is a service with a Slack emulator, and an operator who is logged in to the console.
type tour struct {
	*side
	slack   *emulator.Server
	browser *http.Client
	serial  atomic.Int64
	// body is the body of the calls that steps make. waiting and finished are tickets with such a body.
	body, waiting, finished string
}

func runTour(ctx context.Context, o options) (err error) {
	only, err := regexp.Compile(o.only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	jar, _ := cookiejar.New(nil)
	t := &tour{side: &side{options: o, name: "tour"}, browser: &http.Client{Jar: jar}}
	defer func() { err = errors.Join(err, t.stop()) }()
	if err := t.open(ctx); err != nil {
		return err
	}
	defer t.slack.Close()
	steps, heading, rows := t.steps(), "| ms |", map[string]string{}
	for size := range strings.SplitSeq(o.tour, ",") {
		tickets, err := strconv.Atoi(size)
		if err != nil {
			return fmt.Errorf("-tour: %w", err)
		}
		if err := t.growTo(ctx, tickets); err != nil {
			return fmt.Errorf("make %d tickets: %w", tickets, err)
		}
		for _, bytes := range []int{smallBody, largeBody} {
			heading += fmt.Sprintf(" %d tickets, %d bytes |", tickets, bytes)
			if err := t.useBody(ctx, bytes); err != nil {
				return err
			}
			for _, s := range steps {
				if only.MatchString(s.name) {
					rows[s.name] += t.cell(ctx, s, bytes) + " |"
				}
			}
		}
	}
	fmt.Printf("\n%s\n|%s\n", heading, strings.Repeat("---|", strings.Count(heading, "|")-1))
	for _, s := range steps {
		if rows[s.name] != "" {
			fmt.Printf("| %s |%s\n", s.name, rows[s.name])
		}
		if strings.Contains(rows[s.name], "failed") {
			err = errors.New("a step failed")
		}
	}
	return err
}

// open starts the service, without Slack, and the emulator.
func (t *tour) open(ctx context.Context) error {
	if t.binary == "" {
		t.binary = filepath.Join("bin", "countersign-tour")
		if err := harness.Build(ctx, "", t.binary); err != nil {
			return err
		}
	}
	if err := t.start(ctx, t.binary, trial{workers: true, noSlack: true, rule: tourConfig}); err != nil {
		return err
	}
	space := emulator.Workspace{Channels: []emulator.Channel{{ID: channel, Name: "bench", Members: []string{"U0BOT"}}}}
	for _, p := range t.peers.people {
		space.Users = append(space.Users, emulator.User{ID: p.slack, Name: p.name})
		space.Channels[0].Members = append(space.Channels[0].Members, p.slack)
	}
	t.slack = emulator.New(emulator.Config{
		BotToken: botToken, SigningSecret: signingSecret, TeamID: team, AppID: app, Workspace: space,
		InteractionsURL: "http://" + t.service.Addr + "/slack/interactions",
	})
	_, err := t.slack.Start(ctx, "127.0.0.1:0")
	return err
}

// growTo has the service make tickets. It does so without Slack, which would take a second for each card.
func (t *tour) growTo(ctx context.Context, tickets int) error {
	if err := t.restart(ctx, ""); err != nil {
		return err
	}
	for t.completed < tickets {
		round, next := int64(min(tickets-t.completed, 10_000)), atomic.Int64{}
		err := t.connections(ctx, proxyConns, func(c *conn, _ int) (err error) {
			for n := next.Add(1); n <= round && err == nil; n = next.Add(1) {
				if float64(n) <= gatedShare*float64(round) {
					_, err = t.complete(ctx, c, t.label())
				} else {
					_, _, err = c.roundTrip(t.request(http.MethodPost, "/proxy/billing/echo/"+t.label(), t.key, "", jsonBody(smallBody)))
				}
			}
			return err
		})
		if err != nil {
			return err
		}
		t.completed += int(round)
	}
	if _, err := t.storedPerCall(ctx); err != nil {
		return err
	}
	if _, err := t.db.Exec(ctx, `VACUUM ANALYZE`); err != nil {
		return err
	}
	if err := t.restart(ctx, slackSection(t.slack.BaseURL())); err != nil {
		return err
	}
	return t.logIn(ctx)
}

// restart starts the service again, with this section for Slack.
func (t *tour) restart(ctx context.Context, slack string) error {
	config, err := os.ReadFile(t.configFile())
	if err != nil {
		return err
	}
	config = regexp.MustCompile(`^slack:.*\n`).ReplaceAll(config, nil)
	if err := errors.Join(t.service.Drain(ctx), os.WriteFile(t.configFile(), append([]byte(slack), config...), 0o600)); err != nil {
		return err
	}
	err = t.service.Start(ctx)
	sleep.For(ctx, 3*time.Second) // calls are stopped until the signer has checked the log
	return err
}

// label returns a text that no other call has.
func (t *tour) label() string { return fmt.Sprint("tour-", t.serial.Add(1)) }

// jsonBody returns a list of records of about this size.
func jsonBody(bytes int) string {
	var records []string
	for size := len(`{"lines":[]}`); size+50 < bytes; size += len(records[len(records)-1]) + 1 {
		n := len(records)
		records = append(records, fmt.Sprintf(`{"sku":"A-%06d","name":"Blue widget, size %d","quantity":%d,"price":"%d.50"}`, n, n%50, n%7+1, n%900))
	}
	return `{"lines":[` + strings.Join(records, ",") + `]}`
}

// cell returns the median time of a step in milliseconds.
func (t *tour) cell(ctx context.Context, s step, bytes int) string {
	if bytes == largeBody && !s.readsBody {
		return ""
	}
	var times []time.Duration
	for began := time.Now(); len(times) < mostRuns && time.Since(began) < stepTime; {
		started := time.Now()
		if err := s.run(ctx, &started); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %.600v\n", s.name, err)
			return " failed"
		}
		times = append(times, time.Since(started))
		sleep.For(ctx, 50*time.Millisecond) // a person may send 20 requests a second
	}
	fmt.Fprintf(os.Stderr, "%s, %d bytes: %.1f ms\n", s.name, bytes, median(times))
	return fmt.Sprintf(" %.0f", median(times))
}
