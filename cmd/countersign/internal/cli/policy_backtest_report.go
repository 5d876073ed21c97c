package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/plural"
	"countersign/policy/backtest"
)

// backtestText formats a backtest report as text.
type backtestText struct {
	term.Style

	cmd          policyBacktestCmd
	r            backtest.Report
	since, until time.Time
}

func (x backtestText) text() string {
	out := x.summary()
	if x.r.Calls == 0 {
		return out
	}
	for _, part := range []string{x.unknownGroups(), x.changes(), x.votes(), x.grants(), x.impossible(), x.approvals()} {
		if part != "" {
			out += "\n" + part
		}
	}
	if len(x.r.Unreached) > 0 {
		out += "\n" + x.Bold("Rules that matched no call: ") + strings.Join(x.r.Unreached, ", ") + "\n"
	}
	return out
}

func (x backtestText) summary() string {
	was := "the recorded plans"
	if x.cmd.Config != "" {
		was = x.cmd.Config
	}
	window := "from " + formatUTC(x.since) + " to " + formatUTC(x.until)
	if x.r.Calls == 0 {
		return "no call was recorded " + window + "\n"
	}
	out := plural.Count(x.r.Calls, "call", "calls") + " " + window + ": " + x.cmd.Candidate + " against " + was + "\n"
	if x.cmd.Limit > 0 && x.r.Calls == x.cmd.Limit {
		out += "only the latest were replayed (--limit), back to " + formatUTC(x.r.Earliest) + "\n"
	}
	return out + fmt.Sprintf("%d the same, %d different\n", x.r.Same, x.r.Calls-x.r.Same)
}

// unknownGroups names the Slack user groups, whose members a backtest cannot know.
func (x backtestText) unknownGroups() string {
	if x.r.Unjudged == 0 {
		return ""
	}
	return x.Alert("note: ") + "the members of Slack user groups are not known offline: " + strings.Join(x.r.Unknown, ", ") + "\n" +
		plural.Count(x.r.Unjudged, "call", "calls") + " would need them; approvers and votes are not evaluated for those\n"
}

// changes returns the table of changed verdicts, looser ones first.
func (x backtestText) changes() string {
	if len(x.r.Changes) == 0 {
		return ""
	}
	rows := [][]string{{"", "CALLS", "SENT", "BEFORE", "AFTER", "FOR EXAMPLE"}}
	for _, c := range x.r.Changes {
		for i, ticket := range c.Examples {
			row := []string{"", "", "", "", "", ticket}
			if i == 0 {
				row = []string{string(c.Direction), strconv.Itoa(c.Calls), strconv.Itoa(c.Sent), describeDemand(c.Before), describeDemand(c.After), ticket}
			}
			rows = append(rows, row)
		}
	}
	return x.Columns("", rows, func(row, column int, text string) string {
		switch {
		case row == 0:
			return x.Dim(text)
		case column == 0 && text == string(backtest.Looser):
			return x.Bad(text)
		case column == 0:
			return x.Alert(text)
		}
		return text
	})
}

func describeDemand(d backtest.Demand) string {
	out := string(d.Action)
	if d.Action == approvals.ActionApprove {
		out = "approve ×" + strconv.Itoa(d.Approvals)
	}
	if d.Grants != "" {
		out += " (grants " + d.Grants + ")"
	}
	return out + ", " + ruleName(d.Rule)
}

func (x backtestText) votes() string {
	v := x.r.Votes
	if v.Approved == 0 {
		return ""
	}
	out := fmt.Sprintf("The recorded votes would be enough for %d of %s", v.Enough, plural.Count(v.Approved, "approved call", "approved calls"))
	if v.Enough < v.Approved {
		out += fmt.Sprintf(", but not for %d (%s)", v.Approved-v.Enough, strings.Join(v.Examples, ", "))
	}
	return out + "\n"
}

func (x backtestText) impossible() string {
	if len(x.r.Impossible) == 0 {
		return ""
	}
	out := x.Bad("Calls that nobody could approve") + "\n"
	for _, one := range x.r.Impossible {
		out += "  " + plural.Count(one.Calls, "call", "calls") + ": " + term.Line(one.Problem) + "\n"
		out += "    " + x.Dim(strings.Join(one.Examples, ", ")) + "\n"
	}
	return out
}

func (x backtestText) approvals() string {
	if len(x.r.Approvals) == 0 {
		return ""
	}
	rows := [][]string{{"APPROVALS", "AT LEAST", "AT MOST", "EVEN SHARE", "GAVE"}}
	for _, l := range x.r.Approvals {
		rows = append(rows, []string{
			l.Person, strconv.Itoa(l.AtLeast), strconv.Itoa(l.AtMost), strconv.FormatFloat(l.Share, 'f', 1, 64), strconv.Itoa(l.Gave),
		})
	}
	table := x.Columns("", rows, func(row, _ int, text string) string {
		if row == 0 {
			return x.Dim(text)
		}
		return text
	})
	return table + x.Dim(`at least: approvals that only this person could give, even after every escalation.
at most: approvals that this person could give before any escalation.
even share: their share if eligible approvers split the work evenly. gave: their recorded approvals.`) + "\n"
}
