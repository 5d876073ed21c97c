//go:build packages

package sdktest_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
)

const packageRefund = `{"amount":4900,"to":"Zoë"}`

// scene is one scenario in one language. Its calls have paths of their own.
type scene struct {
	*testing.T
	driver  driver
	gate    *packageGate
	network *network
	prefix  string
}

func newScene(t *testing.T, g *packageGate, d driver) scene {
	t.Helper()
	return scene{t, d, g, newNetwork(t, g.url), "/" + strings.ReplaceAll(t.Name(), "/", "-") + "-" + d.name}
}

// call returns the order for a call. Its key has characters that need quotes.
func (s scene) call(path string) order {
	return order{Operation: "call", Path: s.prefix + path, Key: `a, "b" ` + s.prefix + path, Body: json.RawMessage(packageRefund)}
}

// start performs an order in the background, and returns the functions that wait for its report and that kill it.
func (s scene) start(o order) (wait func() report, kill func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var r report
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		r, err = s.driver.perform(ctx, s.network.URL, s.gate.key, o)
	}()
	kill = func() { cancel(); <-done }
	s.Cleanup(kill)
	return func() report {
		<-done
		require.NoError(s, err)
		require.NotContains(s, r.Message, s.gate.key)
		return r
	}, kill
}

func (s scene) do(o order) report {
	wait, _ := s.start(o)
	return wait()
}

// pending waits for the only ticket of a call to be pending.
func (s scene) pending(o order) (ticket client.Ticket) {
	dbtest.Eventually(s.T, "a pending ticket for "+o.Path, func() bool {
		count := 0
		for item, err := range s.gate.bo.Tickets(s.Context(), client.Filter{Path: o.Path}) {
			require.NoError(s, err)
			ticket, count = item, count+1
		}
		require.LessOrEqual(s, count, 1)
		return ticket.State == client.Pending
	})
	return ticket
}

func (s scene) decide(o order, verdict client.Verdict) {
	ticket := s.pending(o)
	_, err := s.gate.bo.Decide(s.Context(), ticket.ID, verdict, ticket.Digest, 0, "ask finance")
	require.NoError(s, err)
}

// ask asks a question, and waits for its answer.
func (s scene) ask(o order, want string, answer func(id string)) {
	id := s.pending(o).ID
	_, err := s.gate.bo.Ask(s.Context(), id, "which invoice?")
	require.NoError(s, err)
	answer(id)
	ticket, err := s.gate.bo.Ticket(s.Context(), s.pending(o).ID)
	require.NoError(s, err)
	require.Equal(s, want, ticket.Question.Answer)
}

// requirePaid checks that the client returned the upstream's exact response, and that the call was sent once.
func (s scene) requirePaid(o order, r report) {
	require.Empty(s, r.Error, r.Message)
	require.Equal(s, []any{client.EffectYes, 201, "/refunds/1", paidBody}, []any{r.Ticket.TookEffect, r.Status, r.Location, string(r.Bytes)})
	require.Equal(s, []string{packageRefund}, s.gate.received(o.Path))
	require.JSONEq(s, paidBody, string(r.JSON))
}

// requireError checks that the client returned no response. Go's errors go by the state, so kind is that of the packages.
func (s scene) requireError(r report, effect client.Effect, kind, says string) {
	require.NotEmpty(s, r.Error)
	require.Equal(s, effect, r.Ticket.TookEffect, r.Message)
	if s.driver.command != nil {
		require.Equal(s, kind, r.Error)
		require.Contains(s, r.Message, says)
	}
}

var scenarios = map[string]func(scene){
	"Approved": func(s scene) {
		o := s.call("/refund")
		wait, _ := s.start(o)
		s.decide(o, client.Approve)
		s.requirePaid(o, wait())
		s.requirePaid(o, s.do(o))
	},
	"Denied": func(s scene) {
		o := s.call("/refund")
		wait, _ := s.start(o)
		s.decide(o, client.Deny)
		s.requireError(wait(), client.EffectNo, "DeniedError", "ask finance")
		require.Empty(s, s.gate.received(o.Path))
	},
	"CancelledOverAFlakyNetwork": func(s scene) {
		o := s.call("/refund")
		_, kill := s.start(o)
		id := s.pending(o).ID
		kill()
		s.network.becomeFlaky()
		require.Equal(s, "cancelled", s.do(order{Operation: "cancel", ID: id}).Ticket.State)
		s.requireError(s.do(o), client.EffectNo, "CancelledError", "wrong customer")
		require.Empty(s, s.gate.received(o.Path))
	},
	"TwoQuestions": func(s scene) {
		o := s.call("/refund")
		o.Answers = []string{"number 12", "that of March"}
		wait, _ := s.start(o)
		s.ask(o, o.Answers[0], func(string) {})
		s.ask(o, o.Answers[1], func(string) {})
		s.decide(o, client.Approve)
		s.requirePaid(o, wait())
	},
	"AnswerOverAFlakyNetwork": func(s scene) {
		o := s.call("/refund")
		_, kill := s.start(o)
		s.pending(o)
		kill()
		s.network.becomeFlaky()
		s.ask(o, "number 12", func(id string) {
			r := s.do(order{Operation: "answer", ID: id, Answers: []string{"number 12"}})
			require.Equal(s, "pending", r.Ticket.State, r.Message)
		})
	},
	"Bounce": func(s scene) {
		o := s.call("/allowed/payout")
		paid := s.do(o)
		s.requirePaid(o, paid)
		_, err := s.gate.bo.Correct(s.Context(), paid.Ticket.ID, client.Failed, "the bank returned it")
		require.NoError(s, err)
		s.requireError(s.do(o), client.EffectNo, "FailedError", "the bank returned it")
		require.Len(s, s.gate.received(o.Path), 1)
	},
	"DoubtsAreResolved": func(s scene) {
		for _, word := range []string{"test_failed_in_doubt", "test_outcome_unknown"} {
			for _, outcome := range []client.State{client.Succeeded, client.Failed} {
				o := s.call("/allowed/" + string(outcome) + "/" + word)
				_, err := s.gate.bo.Resolve(s.Context(), s.do(o).Ticket.ID, outcome, "I read the ledger")
				require.NoError(s, err)
				if outcome == client.Succeeded {
					s.requireError(s.do(o), client.EffectYes, "NoResultError", "took effect")
				} else {
					s.requireError(s.do(o), client.EffectNo, "FailedError", "had no effect")
				}
				require.Len(s, s.gate.received(o.Path), 1)
			}
		}
	},
	"FlakyNetwork": func(s scene) {
		s.network.becomeFlaky()
		o := s.call("/refund")
		wait, _ := s.start(o)
		dbtest.Eventually(s.T, "the first poll", func() bool { return s.network.attempts("GET") > 0 })
		s.decide(o, client.Approve)
		s.requirePaid(o, wait())
		require.Equal(s, 5, s.network.attempts("POST /v1/tickets"))
	},
	"CallerRestarts": func(s scene) {
		o := s.call("/refund")
		_, kill := s.start(o)
		s.pending(o)
		kill()
		s.decide(o, client.Approve)
		s.requirePaid(o, s.do(o))
	},
	"GivingUpIsNoOutcome": func(s scene) {
		o := s.call("/refund")
		_, kill := s.start(o)
		id := s.pending(o).ID
		kill()
		impatient := o
		impatient.Timeout = 1
		s.requireError(s.do(impatient), "", "GaveUpError", "may still be sent")
		s.requireError(s.do(order{Operation: "wait", ID: id, Timeout: 1}), "", "GaveUpError", id+" may still be sent")
		require.Equal(s, "pending", s.do(order{Operation: "get", ID: id}).Ticket.State)
		s.decide(o, client.Approve)
		require.Equal(s, client.EffectYes, s.do(order{Operation: "wait", ID: id}).Ticket.TookEffect)
		s.requirePaid(o, s.do(o))
	},
	"KeyOfAnotherCall": func(s scene) {
		o := s.call("/allowed/refund")
		first := s.do(o)
		o.Body = json.RawMessage(`{"amount":1}`)
		r := s.do(o)
		s.requireError(r, "", "APIError", first.Ticket.ID)
		require.Equal(s, "idempotency_key_reused", r.Code)
		require.NotEmpty(s, r.Request)
		require.Len(s, s.gate.received(o.Path), 1)
	},
	"OtherResponses": func(s scene) {
		empty, binary := s.do(s.call("/allowed/empty")), s.do(s.call("/allowed/binary"))
		require.Equal(s, []any{204, ""}, []any{empty.Status, string(empty.Bytes)}, empty.Message)
		require.Equal(s, []any{200, binaryBody}, []any{binary.Status, string(binary.Bytes)}, binary.Message)
		s.requireError(s.do(s.call("/allowed/huge")), client.EffectYes, "NoResultError", "took effect, but its response is truncated")
	},
	"FailureHasItsResponse": func(s scene) {
		r := s.do(s.call("/allowed/test_failed"))
		s.requireError(r, client.EffectNo, "FailedError", "422")
		require.Equal(s, http.StatusUnprocessableEntity, r.Status)
		require.JSONEq(s, declinedBody, string(r.JSON))
	},
	"ListFollowsPages": func(s scene) {
		var ids []string
		for _, path := range []string{"/allowed/1", "/test_denied", "/allowed/2"} {
			ids = append(ids, s.do(s.call(path)).Ticket.ID)
		}
		slices.Reverse(ids)
		require.Equal(s, ids, s.do(order{Operation: "list", Path: s.prefix + "/"}).Listed)
	},
}

// endingScenarios returns a scenario for each row of the table in docs/testing.md.
func endingScenarios(t *testing.T) map[string]func(scene) {
	t.Helper()
	page, err := os.ReadFile("../../docs/testing.md")
	require.NoError(t, err)
	rows := regexp.MustCompile("(?m)^\\| `(test_\\w+)` .* `(\\w+)` \\| `(yes|no|unknown)` \\|$").FindAllStringSubmatch(string(page), -1)
	require.Len(t, rows, 6)
	kinds := map[string]string{"denied": "DeniedError", "expired": "ExpiredError", "failed": "FailedError"}
	all := map[string]func(scene){}
	for _, row := range rows {
		word, state, effect := row[1], row[2], client.Effect(row[3])
		all[word] = func(s scene) {
			o := s.call("/allowed/" + word)
			first, again := s.do(o), s.do(o)
			require.Equal(s, first, again)
			require.Equal(s, state, first.Ticket.State)
			require.LessOrEqual(s, len(s.gate.received(o.Path)), 1)
			switch effect {
			case client.EffectYes:
				s.requirePaid(o, first)
			case client.EffectNo:
				s.requireError(first, effect, kinds[state], "had no effect")
			case client.EffectUnknown:
				s.requireError(first, effect, "InDoubtError", "may have taken effect")
			}
		}
	}
	return all
}

func TestPackageScenarios(t *testing.T) {
	t.Parallel()
	g := newPackageGate(t, "")
	for _, list := range []map[string]func(scene){endingScenarios(t), scenarios} {
		for name, scenario := range list {
			for _, d := range drivers() {
				t.Run(name+"/"+d.name, func(t *testing.T) {
					t.Parallel()
					scenario(newScene(t, g, d))
				})
			}
		}
	}
}

// All languages share this restart. One call of each waits through it, and another is submitted while the service is away.
func TestPackageCallsOutlastARestartOfTheService(t *testing.T) {
	t.Parallel()
	g := newPackageGate(t, "")
	var whileAway, afterwards []func()
	for _, d := range drivers() {
		s := newScene(t, g, d)
		early, late := s.call("/early"), s.call("/allowed/late")
		waitForEarly, _ := s.start(early)
		dbtest.Eventually(t, "the first poll", func() bool { return s.network.attempts("GET") > 0 })
		afterwards = append(afterwards, func() {
			s.decide(early, client.Approve)
			s.requirePaid(early, waitForEarly())
		})
		if d.command == nil {
			continue // Go's Submit has six attempts
		}
		whileAway = append(whileAway, func() {
			waitForLate, _ := s.start(late)
			dbtest.Eventually(t, "a retry of the submit", func() bool { return s.network.attempts("POST") > 2 })
			afterwards = append(afterwards, func() { s.requirePaid(late, waitForLate()) })
		})
	}
	g.server.Kill()
	for _, submit := range whileAway {
		submit()
	}
	require.NoError(t, g.server.Start(t.Context()))
	for _, check := range afterwards {
		check()
	}
}
