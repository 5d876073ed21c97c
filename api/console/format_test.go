package console_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/approvals"
	"countersign/internal/call/describe"
)

func TestEveryEventHasTimelineText(t *testing.T) {
	t.Parallel()
	seen := map[string]approvals.EventType{}
	for _, typ := range approvals.EventTypes() {
		words := console.TimelineText(approvals.Event{Type: typ})
		require.NotEmpty(t, words, typ)
		require.Empty(t, seen[words], "%s and %s read the same", typ, seen[words])
		seen[words] = typ
	}
}

// Laying out a body changes only the white space between values.
func FuzzLayoutPreservesBody(f *testing.F) {
	for _, s := range []string{
		`{}`, `[]`, `{"a":1}`, `[1,2,[3,{"a":null}],"x, y: {z}"]`, "{ \"a\" :\n[ true , false ] }", `{"a":"\"}","b":{"c":[]}}`, `{"a":{},"a":{}}`,
		`[[[[]]]]`, `{"\\":"\\\\"}`, `[1e5,-0.1,{"é":"日本"}]`,
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		if !json.Valid([]byte(body)) || strings.ContainsAny(body, "\x00\x01") {
			return
		}
		text, ok := console.TreeText([]describe.Piece{{Text: body}}, len(body))
		if !ok {
			return // it is shown unchanged
		}
		require.Equal(t, compact(t, body), compact(t, text))
	})
}

func TestTimelineDescribesReplacingTier(t *testing.T) {
	t.Parallel()
	for mode, want := range map[approvals.Mode]string{
		approvals.ModeAdd: "Escalated (tier 1): eli asked as well", approvals.ModeReplace: "Escalated (tier 1): eli asked instead of the earlier approvers",
	} {
		e := approvals.Event{Type: approvals.EventEscalated, Data: approvals.Data{Number: 1, Asked: []string{"eli"}, Tier: &approvals.Tier{Mode: mode}}}
		require.Equal(t, want, console.TimelineText(e))
	}
}

func TestSentenceCapitalisesAndPunctuates(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "", "the connection broke": "The connection broke.", "Why?": "Why?", "über  ": "Über.", "no\u202e!": `No\u202e!`,
	} {
		require.Equal(t, want, console.Sentence(text))
	}
}

func compact(t *testing.T, s string) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, json.Compact(&b, []byte(s)), "%s", s)
	return b.String()
}

func TestLayoutKeepsRedactedPieces(t *testing.T) {
	t.Parallel()
	text, ok := console.TreeText([]describe.Piece{{Text: `{"a":`}, {Hidden: true}, {Text: `,"b":[`}, {Hidden: true}, {Text: `]}`}}, 40)
	require.True(t, ok)
	require.Equal(t, "{\n\"a\": █,\n\"b\": [\n█\n]\n}\n", strings.ReplaceAll(text, "\n\n", "\n"))
}

func TestTimelineDescribesLostSendRecord(t *testing.T) {
	t.Parallel()
	e := approvals.Event{Type: approvals.EventExecuting, Data: approvals.Data{Reason: "the database was set back"}}
	require.Equal(t, "The call may have been sent, but the record of it was lost", console.TimelineText(e))
}
