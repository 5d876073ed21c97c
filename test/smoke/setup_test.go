package smoke_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/auditcheck"
	"countersign/test/harness"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

// build compiles countersign into a new directory, which Postgres can enter.
func build(tb testing.TB) (dir, binary string) {
	tb.Helper()
	dir, err := harness.TempDir("smoke")
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	binary = filepath.Join(dir, "countersign")
	require.NoError(tb, harness.Build(tb.Context(), "", binary))
	return dir, binary
}

// start runs a server until the test ends, and shows its log if the test fails.
func start(tb testing.TB, s *harness.Server) {
	tb.Helper()
	var err error
	s.Log, err = os.Create(filepath.Join(tb.TempDir(), "log"))
	require.NoError(tb, err)
	tb.Cleanup(func() {
		s.Kill()
		if tb.Failed() {
			tb.Logf("the log of %s:\n%s", s.Name, readFile(tb, s.Log.Name()))
		}
		_ = s.Log.Close()
	})
	auditcheck.ServerAtEnd(tb, s)
	require.NoError(tb, s.Start(tb.Context()))
}

var loggedError = regexp.MustCompile(`(?m)^.*"level":"ERROR".*|^panic:.*`)

func requireNoLoggedError(t *testing.T, s *harness.Server) {
	t.Helper()
	require.Empty(t, loggedError.FindAllString(readFile(t, s.Log.Name()), -1))
}

func readFile(tb testing.TB, path string) string {
	tb.Helper()
	text, err := os.ReadFile(path) //nolint:gosec // the test's own file
	require.NoError(tb, err)
	return string(text)
}

// send makes a request. Headers are names and values in turn.
func send(ctx context.Context, method, url, body string, headers ...string) (*http.Response, string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp, string(text), err
}

// fetch gets a JSON document, or posts one if body is not nil. It requires a 2xx status.
func fetch[T any](t *testing.T, url string, body any, headers ...string) (decoded T) {
	t.Helper()
	method, encoded := http.MethodGet, bytes.Buffer{}
	if body != nil {
		method = http.MethodPost
		require.NoError(t, json.NewEncoder(&encoded).Encode(body))
	}
	resp, text, err := send(t.Context(), method, url, encoded.String(), headers...) //nolint:bodyclose // send closes it
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, 300, text)
	require.NoError(t, json.Unmarshal([]byte(text), &decoded))
	return decoded
}

func collect[T any](t *testing.T, items iter.Seq2[T, error]) (all []T) {
	t.Helper()
	for item, err := range items {
		require.NoError(t, err)
		all = append(all, item)
	}
	return all
}

// callback is what a receiver got.
type callback struct {
	ID, Type string
	TicketID string `json:"ticket_id"`
	Verified bool
	Headers  http.Header
	Body     json.RawMessage
}

// requireSigned verifies a callback with the reference library, which must also reject a changed body.
func (c callback) requireSigned(t *testing.T, secret string) {
	t.Helper()
	hook, err := standardwebhooks.NewWebhook(secret)
	require.NoError(t, err)
	require.NoError(t, hook.Verify(c.Body, c.Headers))
	require.Error(t, hook.Verify(append(slices.Clone(c.Body), ' '), c.Headers))
}

// slack is the URL of a Slack emulator. The tests drive it as its own page does.
type slack string

func (s slack) state(t *testing.T) emulator.Snapshot {
	t.Helper()
	return fetch[emulator.Snapshot](t, string(s)+"/_emulator/state?limit=10000", nil)
}

func shortID(id string) string { return id[:8] + "…" + id[len(id)-4:] }

// messages returns the top-level messages of a channel that contain a text, oldest first.
func (s slack) messages(t *testing.T, channel, text string) (found []emulator.Message) {
	t.Helper()
	for _, c := range s.state(t).Channels {
		for _, m := range c.Messages {
			if c.Name == channel && m.ThreadTS == "" && strings.Contains(m.Text, text) {
				found = append(found, m)
			}
		}
	}
	return found
}

func (s slack) cards(t *testing.T, id string) []emulator.Message {
	t.Helper()
	return s.messages(t, "billing-approvals", " · "+shortID(id)) // other cards may name the ticket too
}

// card waits until the nth card of a ticket contains all the texts.
func (s slack) card(t *testing.T, id string, nth int, texts ...string) (card emulator.Message) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("card %d reads:\n%s", nth, card.Text)
		}
	}()
	dbtest.Eventually(t, "a card with "+strings.Join(texts, ", "), func() bool {
		cards := s.cards(t, id)
		if len(cards) < nth {
			return false
		}
		card = cards[nth-1]
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(card.Text, text) })
	})
	return card
}

// click clicks a button as a Slack user and confirms. Slack must show no warning.
func (s slack) click(t *testing.T, user string, card emulator.Message, button string) emulator.Seen {
	t.Helper()
	seen := fetch[emulator.Seen](t, string(s)+"/_emulator/click", emulator.Action{
		User: user, Channel: card.Channel, TS: card.TS, ActionID: "cs." + button, Confirm: true,
	})
	require.True(t, seen.Sent)
	require.Empty(t, seen.Warning)
	return seen
}

// submit fills in the one input of an open dialog.
func (s slack) submit(t *testing.T, user string, opened emulator.Seen, input, text string) emulator.Seen {
	t.Helper()
	require.NotNil(t, opened.OpenedView, "a dialog opens")
	return fetch[emulator.Seen](t, string(s)+"/_emulator/views/"+opened.OpenedView.ID+"/submit", map[string]any{
		"user": user, "values": map[string]map[string]string{input: {"v": text}},
	})
}

// requireRefused clicks a button and requires one private message with the reason, and no dialog.
func (s slack) requireRefused(t *testing.T, user string, card emulator.Message, button, reason string) {
	t.Helper()
	before := len(s.state(t).Ephemerals)
	require.Nil(t, s.click(t, user, card, button).OpenedView)
	var added []emulator.Message
	dbtest.Eventually(t, "the refusal", func() bool { added = s.state(t).Ephemerals[before:]; return len(added) > 0 })
	require.Len(t, added, 1)
	assert.Equal(t, user, added[0].EphemeralTo)
	assert.Contains(t, added[0].Text, reason)
}

// The Slack users of the demo workspace. Ana owns the caller, and eva is on call.
const ana, bo, chen, devUser, eva = "U02ANA", "U02BO", "U02CHEN", "U02DEV", "U02EVA"
