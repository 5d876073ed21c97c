package simulation_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// tolerance is how far apart two observers may see one moment.
const tolerance = time.Second

// maxStories bounds the stories that are printed for one kind of violation.
const maxStories = 3

// oracle checks a run that has ended.
type oracle struct {
	*simulation
	// tickets has every ticket that the database has, by id. A restore has lost the others.
	tickets map[string]ticket
	// ofIntent has the tickets of each intent's calls, oldest first.
	ofIntent map[*intent][]ticket
	// arrivals has the requests that the ledger got, by ticket.
	arrivals map[string][]*arrival
}

func (s *simulation) newOracle() *oracle {
	o := &oracle{simulation: s, tickets: map[string]ticket{}, ofIntent: map[*intent][]ticket{}, arrivals: map[string][]*arrival{}}
	for _, listed := range slices.Backward(s.list(s.t.Context())) {
		t, err := s.read(s.t.Context(), listed.ID) // the list lacks decisions and grants
		require.NoError(s.t, err)
		o.tickets[t.ID] = t
		if i := s.intentIn(t.Justification); i != nil && t.Run == nil {
			o.ofIntent[i] = append(o.ofIntent[i], t)
		}
	}
	require.Equal(s.t, s.gate.query(`SELECT count(*)::text FROM tickets`)[0][0], fmt.Sprint(len(o.tickets)), "the list has every ticket")
	for _, a := range s.ledger.arrivals {
		o.arrivals[a.ticket] = append(o.arrivals[a.ticket], a)
	}
	return o
}

// eachCall visits the ticket of each payout.
func (o *oracle) eachCall(visit func(*intent, ticket)) {
	for _, invoice := range slices.Sorted(maps.Keys(o.intents)) {
		for _, t := range o.ofIntent[o.intents[invoice]] {
			visit(o.intents[invoice], t)
		}
	}
}

// predatesUpgrade reports whether the last release may have handled an intent. It still has the faults that this build fixes.
func (s *simulation) predatesUpgrade(i *intent) (predates bool) {
	s.locked(func() { predates = i.began.Before(s.upgradedAt) })
	return predates
}

// violation fails the run, and prints the story of the intent.
func (s *simulation) violation(kind string, i *intent, format string, args ...any) {
	s.count("violation: " + kind)
	s.mu.Lock()
	seen := s.counts["violation: "+kind]
	lines := slices.Clone(i.story)
	lastLine := lines[len(lines)-1].at
	for _, f := range s.faults {
		hits := f.subject == "" || f.subject == i.team.name || f.subject == i.requester
		if hits && f.to.After(i.began) && f.from.Before(lastLine.Add(10*time.Second)) {
			lines = append(lines, line{f.from, "FAULT: " + f.kind + ", until " + clock(f.to)})
		}
	}
	s.mu.Unlock()
	if seen > maxStories {
		return
	}
	for _, row := range s.gate.query(`SELECT to_json(e.at) #>> '{}', e.ticket_id, e.type, coalesce(e.data->'problem'->>'detail', e.data->>'reason', '')
		FROM ticket_events e JOIN audit.records r ON r.ticket = e.ticket_id WHERE r.justification ILIKE $1`, i.invoice+"%") {
		at, _ := time.Parse(time.RFC3339Nano, row[0])
		lines = append(lines, line{at, "    " + strings.Join(row[1:], " ")})
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.at.Compare(b.at) })
	story := fmt.Sprintf("seed %d, %s of %s: upstream %s, rule %s, unique %t, copies ask %t\n", s.seed, i.invoice, i.team.name, encode(i.team.upstream), encode(i.team.ask),
		i.team.unique, i.team.copiesAsk)
	for _, l := range lines {
		story += clock(l.at) + " " + l.text + "\n"
	}
	report := fmt.Sprintf("%s: %s\n%s", kind, fmt.Sprintf(format, args...), story)
	s.t.Error(report)
	// CI shows only the end of the output, and a failed run keeps this directory.
	assert.NoError(s.t, os.WriteFile(filepath.Join(s.gate.dir, fmt.Sprintf("violation %s %d.txt", kind, seen)), []byte(report), 0o600))
}

// checkExercised fails a run in which a way in, an action or a fault never happened, because it would prove nothing.
func (o *oracle) checkExercised() {
	o.eachCall(func(i *intent, t ticket) {
		o.counts["tickets that end as "+string(t.State)]++
		if o.ledger.tookEffect(t.ID) {
			o.counts["payouts by "+string(i.way)]++
			o.counts["payouts under "+coverOf(i, t)]++
		}
	})
	for _, row := range o.gate.query(`SELECT type FROM audit_events WHERE type IN ('ticket.tightened', 'ticket.reassigned', 'ticket.stalled')`) {
		o.counts[row[0]]++
	}
	needed := slices.Concat(faultKinds, changeKinds, []string{
		"a client retries without a response", "a caller supersedes", "a careless job submits an invoice again", "a payout bounces",
		"the operator settles a doubt", "the operator shreds", "a click in Slack", "the ledger: a replay", "the ledger: a payment and a 502",
		"approvers " + string(denies), "approvers " + string(asks), "approvers " + string(stops),
		"payouts under " + byRule, "payouts under " + byBudget, "payouts under " + byPeople, "an awaited approver was notified",
	})
	for _, w := range ways {
		needed = append(needed, "payouts by "+string(w.option))
	}
	for _, kind := range needed {
		if o.counts[kind] == 0 {
			o.t.Errorf("this never happened, so the run proves too little: %s", kind)
		}
	}
	report := fmt.Sprintf("seed %d had %d intents and %d tickets\n", o.seed, len(o.intents), len(o.tickets))
	for _, kind := range slices.Sorted(maps.Keys(o.counts)) {
		report += fmt.Sprintf("%5d × %s\n", o.counts[kind], kind)
	}
	o.t.Log(report)
}
