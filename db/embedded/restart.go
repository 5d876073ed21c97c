package embedded

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
)

// restartVariable, if it is "1", has a server that ended by itself started again on the same port.
const restartVariable = "EMBEDDED_PG_RESTART"

// restartReport is what the child tells its parent about a server that has ended.
type restartReport struct {
	Running bool   `json:"running,omitempty"`
	Error   string `json:"error,omitempty"`
}

// restart starts a crashed server again. It tries until it succeeds, because a full disk can keep Postgres down for long.
// It returns false if the parent has gone meanwhile.
func (c *child) restart(ctx context.Context, srv *server, parent io.Writer) bool {
	reports := json.NewEncoder(parent)
	_ = reports.Encode(restartReport{Error: "the server has exited" + c.logTail()})
	for failures := 0; ; failures++ {
		err := srv.relaunch(ctx)
		if err == nil {
			_ = reports.Encode(restartReport{Running: true})
			return true
		}
		if failures%reportEveryFailures == 0 {
			_ = reports.Encode(restartReport{Error: err.Error() + c.logTail()})
		}
		if !c.parentStays(ctx) {
			_ = c.stopStale(ctx) // a server that was only slow to start must not be left over
			return false
		}
	}
}

// reportEveryFailures keeps a server that stays down from flooding the log.
const reportEveryFailures = 60

// parentStays waits for watchInterval, and reports whether the parent is still there.
func (c *child) parentStays(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, watchInterval)
	defer cancel()
	select {
	case <-c.parentGone:
		return false
	case <-ctx.Done():
		return true
	}
}

// relaunch starts the server on its former port, so that its URL stays valid. It fails while backends of the crashed
// server are still running.
func (s *server) relaunch(ctx context.Context) error {
	reapOrphans()
	if err := s.owner.stopStale(ctx); err != nil {
		return err
	}
	if err := s.owner.tidy(); err != nil {
		return err
	}
	password, err := readPassword(s.owner.Instance)
	if err != nil {
		return err
	}
	return s.try(ctx, s.port, password)
}

// logRestarts logs the child's reports until it exits.
func logRestarts(ctx context.Context, log *slog.Logger, child io.Reader) {
	reports := json.NewDecoder(child)
	for {
		var r restartReport
		if reports.Decode(&r) != nil {
			return
		}
		if r.Running {
			log.WarnContext(ctx, "the embedded Postgres is running again")
		} else {
			log.ErrorContext(ctx, "the embedded Postgres has stopped; starting it again", slog.String("error", r.Error))
		}
	}
}
