package render_test

import (
	"encoding/json"
	"strings"
	"testing"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

// reasoned is a rule that requires a reason for a denial.
func reasoned(_ *approvals.Submission, p *approvals.Plan) {
	p.Stages[0].Comment = approvals.CommentDeny
}

func TestModalsMatchGoldenFiles(t *testing.T) {
	t.Parallel()
	scheduled := states(t)["scheduled"]
	scheduled.Ticket.Plan = breakable()
	glass := viewOf(submitted(t, submission(), breakable()), 0)
	for name, m := range map[string]slackgo.ModalViewRequest{
		"deny": render.DenyModal(pendingView(t, reasoned)), "deny_without_reason": render.DenyModal(pendingView(t, nil)),
		"answer": render.AnswerModal(states(t)["needs_info"]),
		"ask":    render.AskModal(pendingView(t, nil)), "break_glass": render.BreakGlassModal(glass), "break_glass_scheduled": render.BreakGlassModal(scheduled),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, render.LintModal(m))
			require.Equal(t, `{"h":"`+handle+`"}`, m.PrivateMetadata)
			require.Contains(t, textsOf(t, m.Blocks.BlockSet).all(), "DELETE https://billing.internal/v1/customers/42?hard=true", "which request it is about")
			input := m.Blocks.BlockSet[len(m.Blocks.BlockSet)-1].(*slackgo.InputBlock)
			require.Equal(t, render.InputOf(m.CallbackID), input.BlockID, "where errors are shown")
			require.Equal(t, name == "deny_without_reason", input.Optional)
			golden(t, "modal_"+name, m)
		})
	}
}

func TestEveryButtonThatOpensAModalOpensItsOwn(t *testing.T) {
	t.Parallel()
	v := viewOf(submitted(t, submission(), breakable()), 0)
	for _, action := range []string{render.ActionDeny, render.ActionAsk, render.ActionBreakGlass, render.ActionAnswer} {
		m, ok := render.Modal(v, action)
		require.True(t, ok, action)
		require.Equal(t, action, m.CallbackID)
		require.NotEmpty(t, render.InputOf(action))
	}
	for _, action := range []string{render.ActionView, render.ActionApprove, render.ActionNext, render.ActionPrev, ""} {
		_, ok := render.Modal(v, action)
		require.False(t, ok, action)
	}
	require.Empty(t, render.InputOf(render.ActionView))
}

func TestBreakGlassModalNamesBypassAndAnnouncement(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		edit func(*approvals.Plan)
		want []string
	}{
		"one stage": {func(*approvals.Plan) {}, []string{"bypasses 2 required approvals", "sent immediately", "announced in <#C01BILLING> and *#security*"}},
		"two stages": {
			func(p *approvals.Plan) { p.Stages = append(twoStages().Stages[:1:1], p.Stages...) },
			[]string{"bypasses 3 required approvals", "announced in *#security*"},
		},
		"nowhere": {
			func(p *approvals.Plan) { p.Stages[0].Channel, p.BreakGlass.Announce = "", "" },
			[]string{"The audit log records that you broke the glass."},
		},
		"the same channel": {func(p *approvals.Plan) { p.BreakGlass.Announce = "C01BILLING" }, []string{"announced in <#C01BILLING> with your name"}},
		"a hostile name":   {func(p *approvals.Plan) { p.BreakGlass.Announce = "#<!channel>" }, []string{"*#&lt;!channel&gt;*"}},
	} {
		p := breakable()
		test.edit(&p)
		m := render.BreakGlassModal(viewOf(submitted(t, submission(), p), 0))
		require.NoError(t, render.LintModal(m), name)
		text := textsOf(t, m.Blocks.BlockSet).all()
		for _, want := range append(test.want, "*You are approving this call alone.*") {
			require.Contains(t, text, want, name)
		}
	}
}

func TestDenyModalOfALongAddressSaysThatItIsCut(t *testing.T) {
	t.Parallel()
	view := render.DenyModal(pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) { s.Call.Path = "/" + strings.Repeat("a", 8000) }))
	require.NoError(t, render.LintModal(view))
	require.Contains(t, textsOf(t, view.Blocks.BlockSet).all(), "aaa…")
}

func TestAcksHaveTheFormThatSlackWants(t *testing.T) {
	t.Parallel()
	require.JSONEq(t, `{"response_action":"errors","errors":{"reason":"Too long <b>"}}`, string(render.AckError(render.ReasonBlock, "Too long <b>")))
	var notice struct {
		Action string `json:"response_action"`
		View   struct {
			Type   string           `json:"type"`
			Blocks []map[string]any `json:"blocks"`
		} `json:"view"`
	}
	require.NoError(t, json.Unmarshal(render.AckNotice(strings.Repeat("é", 5000)), &notice))
	require.Equal(t, "update", notice.Action)
	require.Equal(t, "modal", notice.View.Type)
	require.Len(t, notice.View.Blocks, 1)
	require.NoError(t, render.LintModal(render.Notice("")))
	require.NoError(t, render.LintModal(render.Notice(strings.Repeat("👍", 5000))))
}

func TestRefusalsArePoliteAndNameNothingSecret(t *testing.T) {
	t.Parallel()
	for _, code := range []approvals.Code{
		approvals.CodeConflict, approvals.CodeAlreadyFinal, approvals.CodeAlreadyDecided, approvals.CodeStale, approvals.CodeDigestMismatch,
		approvals.CodeNotApprover, approvals.CodeSelfApproval, approvals.CodeNeededLater, approvals.CodeNotNeeded, approvals.CodeExpired,
		approvals.CodeInvalid, approvals.CodeNotFound, approvals.CodeAway, approvals.CodeCommentRequired, approvals.CodeStalePolicy,
	} {
		text := render.Refusal(code, "that stage is over")
		require.Regexp(t, `^[A-Z].*\.$`, text, code)
		require.NotEqual(t, render.Refusal("", ""), text, code)
	}
	require.Equal(t, "Your click was not counted. That stage is over.", render.Refusal(approvals.CodeStale, "that stage is over"))
	for _, code := range []approvals.Code{"", "internal", approvals.CodeNotDue, approvals.CodeUnsatisfiable} {
		require.NotContains(t, render.Refusal(code, "pq: password canary"), "canary")
	}
	require.NotContains(t, render.Refusal(approvals.CodeNotApprover, "canary"), "canary")
	require.Contains(t, render.Refusal(approvals.CodeAway, ""), "your delegate decides in your place")
	require.Contains(t, render.Refusal(approvals.CodeCommentRequired, ""), "Click the button again and add a comment")
	require.Contains(t, render.Refusal(approvals.CodeStalePolicy, ""), "Please use the newest card")
	require.Contains(t, render.RefusalToBypass(approvals.CodeNotApprover, "canary"), "You may not break the glass for this request")
	require.Equal(t, render.Refusal(approvals.CodeSelfApproval, ""), render.RefusalToBypass(approvals.CodeSelfApproval, ""))
	require.Less(t, len(render.Refusal(approvals.CodeInvalid, strings.Repeat("x", 9000))), 400)
}
