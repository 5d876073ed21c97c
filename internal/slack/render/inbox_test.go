package render_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

const permalink = "https://acme.slack.com/archives/C01BILLING/p1795447197000001"

// personal is the handle of what one person sees alone.
const personal = "h_00000000000000000000000000000001"

func item(v render.View, note string) render.HomeItem {
	return render.HomeItem{View: v, Handle: personal, Permalink: permalink, Note: note}
}

func times(n int, i render.HomeItem) (out []render.HomeItem) {
	for range n {
		out = append(out, i)
	}
	return out
}

func TestHomeTabsMatchGoldenFiles(t *testing.T) {
	t.Parallel()
	all := states(t)
	noButton := render.HomeItem{View: all["succeeded"], Note: "you asked for it <!here>"}
	for name, h := range map[string]render.HomeTab{
		"empty": {},
		"full": {
			Waiting: []render.HomeItem{item(all["pending"], ""), item(all["stage_2_of_2"], "you may break the glass")},
			Asked:   []render.HomeItem{item(all["needs_info"], "")}, Requests: []render.HomeItem{noButton, item(all["denied"], "")},
			More: render.HomeMore{Waiting: 1003, Requests: 1},
		},
		"stranger": {Notice: "This Slack account is not tied to anybody here yet.\n<!channel>"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h.Now = start.Add(20 * time.Minute)
			view := render.Home(h)
			require.NoError(t, render.LintHome(view))
			golden(t, "home_"+name, view)
		})
	}
}

func TestRequestsToOneAddressAreToldApartInLists(t *testing.T) {
	t.Parallel()
	for why, want := range map[string]string{
		"Refund for Müller, case 991": "Refund for Müller, case 991", "\n\nCase 991\nasked on Monday": "Case 991 …",
		strings.Repeat("x", 400): strings.Repeat("x", 149) + "…",
	} {
		v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) { s.Justification = why })
		shown := func(blocks any) string {
			_, after, _ := strings.Cut(textsOf(t, blocks).all(), "hard=true\n\n“")
			words, _, _ := strings.Cut(after, "”")
			return words
		}
		require.Equal(t, want, shown(render.Listing("Waiting for you", []render.HomeItem{item(v, "")}, start).Blocks))
	}
}

func TestAHomeTabNeverGrowsBeyondWhatSlackTakes(t *testing.T) {
	t.Parallel()
	many := times(500, item(pendingView(t, withBody(strings.Repeat("\u202e", 40_000))), strings.Repeat("&", 9000)))
	view := render.Home(render.HomeTab{Waiting: many, Asked: many, Requests: many, More: render.HomeMore{Waiting: -5, Asked: 7}, Notice: "x", Now: start})
	require.NoError(t, render.LintHome(view))
	require.LessOrEqual(t, len(view.Blocks.BlockSet), 100)
	text := textsOf(t, view.Blocks.BlockSet).all()
	for _, want := range []string{"Waiting for you (500)", "Questions you asked (507)", "Your requests (500)", "…and 480 more.", "…and 497 more.", "…and 490 more."} {
		require.Contains(t, text, want)
	}
}

func TestE2EListsNeverInterpretWhatCallersWrote(t *testing.T) {
	t.Parallel()
	lists := func(text string) string {
		v := everywhere(t, text)[0]
		home := render.Home(render.HomeTab{Waiting: []render.HomeItem{item(v, "")}, Now: start})
		require.NoError(t, render.LintHome(home))
		listing := render.Listing("Waiting for you", []render.HomeItem{item(v, "")}, start)
		require.NoError(t, render.Lint(listing))
		shown := slices.Concat(textsOf(t, home.Blocks.BlockSet).mrkdwn, textsOf(t, listing.Blocks).mrkdwn)
		for _, r := range withoutEmoji(strings.ReplaceAll(textsOf(t, listing.Blocks).all()+textsOf(t, home.Blocks.BlockSet).all(), leftToRight, "")) {
			require.False(t, invisible(r), "%q shows %U", text, r)
		}
		return strings.ReplaceAll(strings.Join(shown, "\n"), v.Fingerprint, "F")
	}
	for _, text := range spoofs(t) {
		require.Equal(t, lists("harmless"), lists(text), "%q", text)
	}
}

func TestListingsMatchGoldenFiles(t *testing.T) {
	t.Parallel()
	_, client := workspace(t)
	all := states(t)
	for name, m := range map[string]render.Message{
		"some": render.Listing("Waiting for you", []render.HomeItem{item(all["pending"], ""), {View: all["succeeded"]}}, start),
		"one":  render.Single(item(all["pending"], ""), start),
		"none": render.Listing("Your requests", nil, start), "help": render.Help(), "link": render.LinkOffer("https://countersign.example.com/console/slack/link/token"), "saying": render.Saying("There is no such ticket. <!channel>\n"),
	} {
		require.NoError(t, render.Lint(m), name)
		golden(t, "listing_"+name, map[string]any{"text": m.Text, "blocks": m.Blocks})
		_, err := client.Post(t.Context(), channel, m, webapi.PostOptions{})
		require.NoError(t, err, name)
	}
	long := render.Listing(strings.Repeat("&", 9000), times(400, item(pendingView(t, nil), "")), start)
	require.NoError(t, render.Lint(long))
	require.LessOrEqual(t, len(long.Blocks), 50)
	require.Contains(t, textsOf(t, long.Blocks).all(), "…and 385 more.")
}

func TestPermalinkRequiresValidURL(t *testing.T) {
	t.Parallel()
	for link, want := range map[string]bool{
		permalink: true, "http://127.0.0.1:8099/archives/C1/p1": true, "": false, "javascript:alert(1)": false, "https://x.example/|a": false,
		"https://x.example/><!channel>": false, "https://x.example/ y": false, "https://x/" + strings.Repeat("a", 600): false, "/archives": false,
	} {
		v := states(t)["denied"]
		v.Permalink = link
		text := strings.Join(textsOf(t, render.OutcomeNotice(v).Blocks).mrkdwn, "\n")
		require.Equal(t, want, strings.Contains(text, "|Open its card>"), link)
		require.NotContains(t, text, "<!channel>")
	}
}

func TestRequesterMessagesMatchGoldenFiles(t *testing.T) {
	t.Parallel()
	_, client := workspace(t)
	all := states(t)
	messages := map[string]render.Message{}
	for _, name := range []string{"succeeded_delivered", "failed", "denied", "expired", "cancelled", "superseded", "outcome_unknown", "denied_by_policy", "glass_broken_succeeded"} {
		v := all[name]
		v.Permalink = permalink
		messages["outcome_"+name] = render.OutcomeNotice(v)
	}
	open := all["needs_info"]
	answered := all["question_answered"].Answered[0]
	messages["answer_wanted"] = render.AnswerRequest(open, *open.Ticket.Question)
	messages["answer_given"] = render.AnswerRequest(all["question_answered"], answered)
	messages["answer_over"] = render.AnswerRequest(all["denied"], *open.Ticket.Question)
	for name, m := range messages {
		require.NoError(t, render.Lint(m), name)
		require.NotContains(t, pretty(t, m), "s3cr3t-canary", name)
		golden(t, "requester_"+name, map[string]any{"text": m.Text, "blocks": m.Blocks})
		_, err := client.Post(t.Context(), channel, m, webapi.PostOptions{})
		require.NoError(t, err, name)
	}
}

func TestOnlyTheQuestionThatIsOpenCanBeAnswered(t *testing.T) {
	t.Parallel()
	open := states(t)["question_open_again"]
	now, before := *open.Ticket.Question, open.Answered[0]
	before.Answer = ""
	require.Equal(t, []string{render.ActionAnswer}, buttons(render.AnswerRequest(open, now)))
	require.Empty(t, buttons(render.AnswerRequest(open, before)), "an earlier question")
	require.Empty(t, buttons(render.AnswerRequest(states(t)["denied"], now)), "a ticket that is over")
	open.Handle = ""
	require.Empty(t, buttons(render.AnswerRequest(open, now)), "no handle")
}

func TestTheAnswerModalShowsTheQuestionAndTakesWhatSlackTakes(t *testing.T) {
	t.Parallel()
	m := render.AnswerModal(states(t)["needs_info"])
	require.NoError(t, render.LintModal(m))
	require.Contains(t, textsOf(t, m.Blocks.BlockSet).literals, "Which *ticket* is this for?")
	input := m.Blocks.BlockSet[len(m.Blocks.BlockSet)-1].(*slackgo.InputBlock)
	require.Equal(t, render.MaxAnswer, input.Element.(*slackgo.PlainTextInputBlockElement).MaxLength)
	require.LessOrEqual(t, render.MaxAnswer, approvals.MaxAnswer)
	require.NoError(t, render.LintModal(render.AnswerModal(states(t)["denied"])), "no question is open any more")
}

func TestLintHomeReportsWhatSlackWouldRefuse(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*render.HomeView){
		"type":     func(v *render.HomeView) { v.Type = slackgo.VTModal },
		"no block": func(v *render.HomeView) { v.Blocks.BlockSet = nil },
		"metadata": func(v *render.HomeView) { v.PrivateMetadata = strings.Repeat("x", 3001) },
		"an input": func(v *render.HomeView) {
			v.Blocks.BlockSet = append(v.Blocks.BlockSet, slackgo.NewInputBlock("i", plainObject(1), nil, slackgo.NewPlainTextInputBlockElement(nil, "v")))
		},
		"an accessory": func(v *render.HomeView) {
			v.Blocks.BlockSet = append(v.Blocks.BlockSet, slackgo.NewSectionBlock(plainObject(1), nil,
				slackgo.NewAccessory(slackgo.NewImageBlockElement("https://x.example/", "x")), slackgo.SectionBlockOptionBlockID("s")))
		},
		"a button": func(v *render.HomeView) {
			v.Blocks.BlockSet = append(v.Blocks.BlockSet, slackgo.NewSectionBlock(plainObject(1), nil,
				slackgo.NewAccessory(slackgo.NewButtonBlockElement("", "v", plainObject(1))), slackgo.SectionBlockOptionBlockID("s")))
		},
		"too large": func(v *render.HomeView) {
			for i := range 90 {
				v.Blocks.BlockSet = append(v.Blocks.BlockSet, slackgo.NewRichTextBlock(strings.Repeat("r", i+20),
					slackgo.NewRichTextSection(slackgo.NewRichTextSectionTextElement(strings.Repeat("x", 3000), nil))))
			}
		},
	} {
		view := render.Home(render.HomeTab{Now: start})
		edit(&view)
		require.Error(t, render.LintHome(view), name)
	}
}
