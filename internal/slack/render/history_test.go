package render_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
	"countersign/internal/slack/render"
)

func TestCardRemembers(t *testing.T) {
	t.Parallel()
	v := pendingView(t, withBody("{}"))
	at := time.Date(2026, 3, 2, 9, 30, 0, 0, time.UTC)
	past := func(deniedBy ...string) repeat.Past { return repeat.Past{ID: v.Ticket.ID, At: at, DeniedBy: deniedBy} }
	for want, h := range map[string]repeat.History{
		"The same call was stopped by bo <!date^":                        {Denied: []repeat.Past{{ID: past().ID, At: past().At, DeniedBy: []string{"bo"}, Stopped: true}}},
		"The same call was denied by bo <!date^":                         {Denied: []repeat.Past{past("bo")}},
		"denied by bo 2 times, most recently <!date^":                    {Denied: []repeat.Past{past("bo"), past(), past("bo")}},
		"denied by &lt;!channel&gt; ":                                    {Denied: []repeat.Past{past("<!channel>")}},
		"The same call already took effect <!date^":                      {Sent: []repeat.Past{past()}},
		"already sent and failed":                                        {Sent: []repeat.Past{{Failed: true}}},
		"already sent, with no known outcome, 2 times":                   {Sent: []repeat.Past{{Failed: true}, {Unknown: true}}},
		"The same call is still waiting on 1 other ticket (<":            {Waiting: []repeat.Past{past()}},
		"2 different calls are waiting for the same method and path (<h": {Nearby: []repeat.Past{past(), past()}, SetsState: true},
		"A newer call to this path was sent <!date^":                     {Newer: []repeat.Past{past()}},
	} {
		v.History = h
		card := render.Card(v)
		require.Contains(t, strings.NewReplacer(`\u003c`, "<", `\u0026`, "&").Replace(string(card.JSON())), want)
		require.NoError(t, render.Lint(card))
	}
}

func TestConfirmationDialogHasTheGraveWarning(t *testing.T) {
	t.Parallel()
	v := pendingView(t, withBody("{}"))
	require.NotContains(t, string(render.Card(v).JSON()), "WARNING")
	v.History = repeat.History{Duplicate: true, Denied: []repeat.Past{{DeniedBy: []string{"bo"}}}}
	card := render.Card(v)
	require.Regexp(t, `"confirm":.*"WARNING: The same call is approved or may have taken effect. The card has more. · DELETE`, string(card.JSON()))
	require.NoError(t, render.Lint(card))
}

func TestHistoryTakesNoRoomFromTheRequest(t *testing.T) {
	t.Parallel()
	crowded := 0
	for size := 7000; size < 9500; size += 50 {
		v := pendingView(t, withBody(strings.Repeat("a", size)))
		v.PublicURL = "https://" + strings.Repeat("h", 100)
		without := render.Card(v)
		all := []repeat.Past{{ID: v.Ticket.ID, At: v.Ticket.CreatedAt, DeniedBy: []string{strings.Repeat("&", 99), strings.Repeat("<", 99), "c", "d"}}}
		v.History = repeat.History{Denied: all, Sent: all, Waiting: all, Nearby: all, Newer: all, SetsState: true}
		with := render.Card(v)
		require.NoError(t, render.Lint(with))
		require.Equal(t, without.Blocks[1], with.Blocks[1], "the request")
		buttons := with.Blocks[len(with.Blocks)-1].ID()
		if strings.Contains(string(with.JSON()), "different call is waiting") { // the last warning
			require.Contains(t, []string{"act:effect,denied,overwrite", render.BlockUnconfirmed}, buttons)
			continue
		}
		crowded++
		require.Equal(t, render.BlockUnconfirmed, buttons, "a card that lacks a warning only opens Review")
		require.Contains(t, string(with.JSON()), "Click Review…")
	}
	require.Positive(t, crowded)
}

func TestCardOrRowThatCutsARemarkCannotApprove(t *testing.T) {
	t.Parallel()
	for length, whole := range map[int]bool{700: true, 900: false} {
		text := strings.Repeat("a", length)
		withAnswer := pendingView(t, withBody("{}"))
		withComment := viewOf(decided(t, withAnswer.Ticket, "bo", approvals.Approve, text), 0)
		withAnswer.Ticket.Questions = 1
		withAnswer.Answered = []approvals.Question{{Person: "bo", Text: "Why?", Answer: text}}
		for _, v := range []render.View{withAnswer, withComment} {
			require.Equal(t, whole, block(render.Card(v), render.BlockUnconfirmed) == nil, length)
			require.Equal(t, whole, render.NewRow(v).Approvable, length)
		}
	}
}
