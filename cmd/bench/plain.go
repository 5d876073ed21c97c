package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/labstack/echo/v4"                        //nolint:depguard // of a service that is not ours
	"github.com/riverqueue/river"                        //nolint:depguard // of a service that is not ours
	"github.com/riverqueue/river/riverdriver/riverpgxv5" //nolint:depguard // of a service that is not ours
)

// plainCommand has this program run, as a process of its own, a service as anybody would write it: that is what a submit costs without all
// that makes it Countersign's. With no database it only parses and answers, which is as much as any service can reach on the machine.
const plainCommand = "plain"

// plainQueue is nobody's, so that its jobs are only inserted.
const plainQueue = "bench_plain"

type plainArgs struct {
	ID string `json:"id"`
}

// Kind names the job.
func (plainArgs) Kind() string { return plainQueue }

// way is what such a service does with a submit.
type way string

const (
	answersOnly way = "parses and answers, without a database"
	oneEach     way = "writes pgbench's three rows, a transaction each"
	grouped     way = "writes them in shared transactions"
	signed      way = "does so, and encrypts the body and signs the event"
)

// writer keeps a submit.
type writer func(ctx context.Context, id string, body json.RawMessage) error

func (w way) writer(ctx context.Context, pool *pgxpool.Pool) (writer, error) {
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{})
	switch {
	case err != nil:
		return nil, err
	case w == answersOnly:
		return func(context.Context, string, json.RawMessage) error { return nil }, nil
	case w == oneEach:
		return func(ctx context.Context, id string, body json.RawMessage) error {
			return plainWrite(ctx, pool, client, id, body)
		}, nil
	}
	return groupCommit(ctx, pool, w == signed)
}

// reader answers a poll with one of the rows that pgbench reads, or with as much from memory.
func (w way) reader(pool *pgxpool.Pool) echo.HandlerFunc {
	fixed := strings.Repeat("x", 900)
	return func(c echo.Context) error {
		body := fixed
		if w != answersOnly {
			if err := pool.QueryRow(c.Request().Context(), `SELECT body FROM yardstick.polled WHERE id = $1`, 1+rand.IntN(polledTickets)).Scan(&body); err != nil {
				return err
			}
		}
		return c.String(http.StatusOK, body)
	}
}

// servePlain answers on an address until it is told to stop.
func servePlain(how way, addr, databaseURL string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, databaseURL+"&pool_max_conns=20")
	if err != nil {
		return err
	}
	defer pool.Close()
	write, err := how.writer(ctx, pool)
	if err != nil {
		return err
	}
	debug.SetGCPercent(400) // as ours does
	e := echo.New()
	e.GET("/readyz", func(c echo.Context) error { return c.NoContent(http.StatusOK) })
	e.POST("/v1/tickets", func(c echo.Context) error {
		var call struct {
			Upstream, Method, Path string
			Body                   json.RawMessage
		}
		id := uuid.NewString()
		if err := errors.Join(c.Bind(&call), write(c.Request().Context(), id, call.Body)); err != nil {
			return err
		}
		return c.JSON(http.StatusAccepted, map[string]any{"id": id, "state": "pending", "created_at": time.Now()})
	})
	e.GET("/v1/tickets/:id", how.reader(pool))
	server := &http.Server{Addr: addr, Handler: e, ReadHeaderTimeout: time.Second}
	go func() {
		<-ctx.Done()
		_ = server.Close()
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// plainWrite is one transaction for a request, with a statement for each row.
func plainWrite(ctx context.Context, pool *pgxpool.Pool, client *river.Client[pgx.Tx], id string, body json.RawMessage) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO yardstick.ticket (id, caller, state, body) VALUES ($1, 'payroll-bot', 'pending', $2)`, id, string(body))
		if err != nil {
			return err
		}
		if _, err = tx.Exec(ctx, `INSERT INTO yardstick.audit (ticket_id, type, data) VALUES ($1, 'ticket.created', '{"caller":"payroll-bot"}')`, id); err != nil {
			return err
		}
		_, err = client.InsertTx(ctx, tx, plainArgs{id}, &river.InsertOpts{Queue: plainQueue})
		return err
	})
}

func (b *bench) startPlain(ctx context.Context, how way) (*process, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process{addr: l.Addr().String()}
	_ = l.Close() // the port is the service's now
	p.cmd = exec.CommandContext(ctx, self, plainCommand, string(how), p.addr, b.postgres.URL.Reveal())
	p.cmd.Stderr = os.Stderr
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	if err := p.ready(ctx); err != nil {
		return nil, errors.Join(err, p.stop())
	}
	return p, nil
}

// othersPolled holds polls against those of such services, which ask for no key and have nothing to render.
func (b *bench) othersPolled(ctx context.Context, p *process, ids []string, yardstick float64) error {
	for _, other := range []struct {
		how  way
		does string
	}{{answersOnly, "answers 1 kB from memory"}, {oneEach, "reads pgbench's row for each"}} {
		q, err := b.startPlain(ctx, other.how)
		if err != nil {
			return err
		}
		got, err := byTurns(ctx, "", 4, [2]probe{b.reading(q, ids), b.reading(p, ids)})
		if err := errors.Join(err, q.stop()); err != nil {
			return err
		}
		ratio, _, _ := got[perSecond].ratio()
		fmt.Fprintf(b.out, "# an echo server that %s: %.2fx; by turns with it, ours answers %.2f times as many\n", other.does, got[perSecond].mean(0)/yardstick, ratio)
	}
	return nil
}

// plain measures submits to such a service, over one connection and over many.
func (b *bench) plain(ctx context.Context, how way) (one, many load, err error) {
	p, err := b.startPlain(ctx, how)
	if err != nil {
		return one, many, err
	}
	one, failed := b.warming().submits(ctx, p, 1, "one")
	many, err = b.submits(ctx, p, b.conns, "plain")
	return one, many, errors.Join(failed, err, p.stop())
}

// others says what services that do less reach under the same load as ours: none has keys, a policy, idempotency or constraints.
func (b *bench) others(ctx context.Context) error {
	y, err := b.yardstick(ctx, 32)
	if err != nil {
		return err
	}
	y1, err := b.warming().yardstick(ctx, 1)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "# %-60s %8s %14s %14s\n", "the same submits, against pgbench, to an echo server that", "rate", "Postgres CPU", "1 connection")
	for _, how := range []way{answersOnly, oneEach, grouped, signed} {
		one, many, err := b.plain(ctx, how)
		if err != nil {
			return fmt.Errorf("a service that %s: %w", how, err)
		}
		fmt.Fprintf(b.out, "#   %-58s %7.2fx %13.2fx %13.2fx\n", how, many.rate/y.tps, float64(many.cpu)/float64(y.cpu), ms(quantile(one.latencies, .5))/ms(y1.latency))
	}
	return nil
}
