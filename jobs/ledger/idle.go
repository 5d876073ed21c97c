package ledger

import (
	"context"
	"os"
	"time"

	"countersign/db/auditlog"
)

// reportEvery is how often an idle signer records that the log is in order. After a promotion, the time that it gets
// for its comparison counts from that record.
const reportEvery = 10 * time.Second

// inputs stand for everything that a round of the signer reads.
type inputs struct {
	database     string
	fileSize     int64
	fileModified int64
}

// cleanRound is the last round of Run, if it found the log in order.
type cleanRound struct {
	inputs     inputs // read before the round
	reportedAt time.Time
}

// roundUnlessIdle runs a round, unless it would read the same as the last one, which found the log in order. The
// log's heartbeat event causes a whole round every [maxSilence].
func (s *Signer) roundUnlessIdle(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	last := s.clean
	s.clean = nil
	state, err := s.c.Log.SignerState(bounded)
	if err != nil {
		return s.Round(ctx) // which reports what is wrong
	}
	now := s.inputsOf(state)
	if last == nil || last.inputs != now {
		if err := s.tryRound(ctx); err != nil {
			s.look(ctx, true) // another process may have had the lock
			return ignoreLocked(err)
		}
		s.clean = &cleanRound{inputs: now, reportedAt: state.ReadAt}
		return nil
	}
	s.clean, s.comparedAt = last, state.ReadAt
	if state.ReadAt.Sub(last.reportedAt).Abs() < reportEvery {
		return nil
	}
	last.reportedAt = state.ReadAt
	s.look(ctx, true) // a standby can come or go without an event
	return s.c.Log.RenewCheck(bounded)
}

func (s *Signer) inputsOf(state auditlog.SignerState) inputs {
	in := inputs{database: state.Summary}
	if s.c.File == nil {
		return in
	}
	if info, err := os.Stat(s.c.File.path); err == nil {
		in.fileSize, in.fileModified = info.Size(), info.ModTime().UnixNano()
	}
	return in
}

// roundUnlessIdle runs a round, unless no event is pending and the log has not stopped.
func (i *Integrator) roundUnlessIdle(ctx context.Context) (int, error) {
	bounded, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	if behind, err := i.c.Log.EventsPending(bounded); err == nil && !behind && i.reported == "" {
		return 0, nil
	}
	n, err := i.Round(ctx)
	if i.c.Grew != nil && err == nil {
		i.c.Grew(ctx)
	}
	return n, err
}
