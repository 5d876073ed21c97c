package render_test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

// A list that one release has opened must be valid in the next. The sum is that of release 0.8.0.
func TestRowsKeepTheirReleasedHashes(t *testing.T) {
	t.Parallel()
	all := states(t)
	maps.Copy(all, laterStates(t))
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		v := all[name]
		if !v.Ticket.State.Open() {
			continue
		}
		v.Answered = nil // that release gave a row none
		warned := v
		warned.SetBack = v.Now.Add(time.Hour)
		warned.Ticket.Justification = "a" + strings.Repeat("\n", 9) + "b"
		warned.Ticket.Stalled = &approvals.Stall{Reason: "slack:U02BO & <chen> are away"}
		warned.Ticket.Summary = &approvals.Summary{Error: "no such key: <a>"}
		warned.Ticket.Plan.OverBudget = &approvals.Budget{Rule: "small", Sum: "body.amount", Max: "5000", Per: time.Hour}
		warned.Ticket.Plan.Reason = "Rule b was added."
		for _, v := range []render.View{v, warned} {
			_, _ = fmt.Fprintln(sum, render.NewRow(v).Message().Hash())
		}
	}
	require.Equal(t, "b5e8a4f8091771fb92af62b2cdc38fb060553088e2dfbdac89fcbb92b4295bea", fmt.Sprintf("%x", sum.Sum(nil)))
}
