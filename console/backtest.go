package console

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/render"
	"countersign/policy"
)

// backtestPage is what a policy that is not in force would have demanded of recorded calls.
type backtestPage struct {
	Text   string
	Days   string
	Report *policy.BacktestReport
	// Cut says that there were more calls than were replayed.
	Cut bool
	// Hidden counts the calls that new conditions were not asked about, because their rules hide parts.
	Hidden  int
	Mistake string
}

const (
	// maxReplayed bounds the calls that a page replays, replayFor the time it takes for that.
	// The command line has neither bound.
	maxReplayed = 20_000
	replayFor   = 8 * time.Second
	maxPolicy   = 1 << 20
)

var errEnough = errors.New("enough calls")

// backtest replays recorded calls against a policy that somebody typed, beside the one in
// force. Secrets are never read, and nothing is written.
func (v *visit) backtest() error {
	page := backtestPage{Text: v.r.PostFormValue("policy"), Days: firstOf(v.r.PostFormValue("days"), "30")}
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
		return nil //nolint:nilerr // it is shown
	}
	test := policy.NewBacktest(policy.BacktestConfig{Candidate: candidate, Current: v.config})
	asking := asksAnew(candidate, v.config)
	end, n := time.Now().Add(replayFor), 0 //nolint:forbidigo // how long it may take, which decides nothing
	err = v.c.Store.RecordedCalls(v.ctx(), v.now.AddDate(0, 0, -days), v.now, func(r db.RecordedCall) error {
		if n++; n > maxReplayed || time.Now().After(end) { //nolint:forbidigo // see above
			return errEnough
		}
		if asking && hides(&r) {
			page.Hidden++
			return nil
		}
		test.Add(policy.Recorded(r))
		return nil
	})
	if page.Cut = errors.Is(err, errEnough); err != nil && !page.Cut {
		return err
	}
	report := test.Report()
	page.Report = &report
	return nil
}

// asksAnew reports whether a configuration has a condition that the one in force has not, for the same calls. By conditions of their own,
// and by which calls meet them, people find out piece by piece what is hidden from them.
func asksAnew(candidate, current *policy.Config) bool {
	return slices.ContainsFunc(candidate.Rules, func(r policy.Rule) bool {
		return r.Match.When != "" && !slices.ContainsFunc(current.Rules, func(known policy.Rule) bool {
			return known.Match.When == r.Match.When && known.Match.Upstream == r.Match.Upstream && known.Match.Path == r.Match.Path
		})
	})
}

// hides reports whether the rule of a call hides parts of it. Header fields that nobody is ever shown are blanked in the others.
func hides(r *db.RecordedCall) bool {
	if len(r.Plan.Redact) > 0 {
		return true
	}
	r.Call.Headers = render.Show(approvals.Ticket{Call: approvals.Call{Headers: r.Call.Headers}}).Headers
	return false
}
