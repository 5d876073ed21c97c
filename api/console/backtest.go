package console

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"time"

	"countersign/db/reports"
	"countersign/internal/call/display"
	"countersign/policy"
	"countersign/policy/backtest"
)

// backtestPage shows what a candidate policy would have required of recorded calls.
type backtestPage struct {
	Text   string
	Days   string
	Report *backtest.Report
	// Cut is true if not all calls were replayed.
	Cut bool
	// Hidden counts the calls that were skipped, because a new condition could reveal what their rules redact.
	Hidden  int
	Mistake string
}

const (
	// maxReplayed and replayTimeout bound one replay. The command line has no such bounds.
	maxReplayed   = 20_000
	replayTimeout = 8 * time.Second
	maxPolicy     = 1 << 20
)

var errReplayLimit = errors.New("enough calls")

// backtest replays recorded calls against a pasted policy and compares it with the current one. It reads no secrets and
// writes nothing.
func (v *visit) backtest() error {
	page := backtestPage{Text: v.r.PostFormValue("policy"), Days: cmp.Or(v.r.PostFormValue("days"), "30")}
	if v.r.Method == http.MethodPost {
		if err := v.replay(&page); err != nil {
			return err
		}
	}
	return v.render(http.StatusOK, "backtest", page)
}

func (v *visit) replay(page *backtestPage) error {
	days, known := map[string]int{"1": 1, "7": 7, "30": 30, "90": 90}[page.Days]
	switch {
	case !known:
		return errForm
	case page.Text == "":
		page.Mistake = "Paste the whole configuration file that you want to test."
		return nil
	case len(page.Text) > maxPolicy:
		page.Mistake, page.Text = "That configuration is longer than a megabyte.", ""
		return nil
	}
	candidate, err := policy.ParseUnresolved("policy.yaml", []byte(page.Text))
	if err != nil {
		page.Mistake = err.Error()
		return nil //nolint:nilerr // the page shows the error
	}
	test := policy.NewBacktest(policy.BacktestConfig{Candidate: candidate, Current: v.config})
	asking := hasNewCondition(candidate, v.config)
	end, n := time.Now().Add(replayTimeout), 0 //nolint:forbidigo // a time limit, not part of a decision
	err = v.store.RecordedCalls(v.ctx(), v.now.AddDate(0, 0, -days), v.now, func(r reports.RecordedCall) error {
		if n++; n > maxReplayed || time.Now().After(end) { //nolint:forbidigo // see above
			return errReplayLimit
		}
		if asking && redacts(&r) {
			page.Hidden++
			return nil
		}
		test.Add(backtest.Recorded(r))
		return nil
	})
	if page.Cut = errors.Is(err, errReplayLimit); err != nil && !page.Cut {
		return err
	}
	report := test.Report()
	page.Report = &report
	return nil
}

// hasNewCondition reports whether the candidate has a condition that the current configuration lacks for the same calls. An
// auditor could use such conditions to guess redacted values, piece by piece.
func hasNewCondition(candidate, current *policy.Config) bool {
	return slices.ContainsFunc(candidate.Rules, func(r policy.Rule) bool {
		return r.Match.When != "" && !slices.ContainsFunc(current.Rules, func(known policy.Rule) bool {
			return known.Match.When == r.Match.When && known.Match.Upstream == r.Match.Upstream && known.Match.Path == r.Match.Path
		})
	})
}

// redacts reports whether a call's rule redacts parts of it. If not, it blanks the headers that are always hidden.
func redacts(r *reports.RecordedCall) bool {
	if len(r.Plan.Redact) > 0 {
		return true
	}
	r.Call.Headers = display.Redaction{}.Mask(r.Call).HeaderTexts() //nolint:forbidigo // it replaces them
	return false
}
