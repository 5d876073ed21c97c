package register_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/policy"
)

// human has the accounts that one human uses now. Their texts have nothing in common, so only the oracle connects them.
type human struct {
	entry

	// confused is set once their member ID has been in another human's entry.
	confused bool
}

// request is a ticket, with what the oracle knows of it.
type request struct {
	ticket     approvals.Ticket
	requesters []*human
	// voters has the human of each decision, and places the human for whom they stood in, or nil.
	voters, places []*human
	grant          *request
}

// story is one random history of a company.
type story struct {
	*company

	random *rand.Rand
	// kinds are the few edits of this story, and byAddress leaves out most member IDs. Rare combinations then meet often.
	kinds     []string
	byAddress bool
	humans    []*human
	// owners is the oracle: it has the human of every account that was ever used.
	owners   map[string]*human
	requests []*request
	// An outdated process has the file before the last edit.
	oldFile   file
	oldConfig *policy.Config
	steps     []string
	seen      map[string]int
}

func TestOneHumanIsOnePerson(t *testing.T) {
	t.Parallel()
	seed, _ := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	stories, _ := strconv.ParseUint(cmp.Or(os.Getenv("HISTORIES"), "60"), 10, 64)
	seen := map[string]int{}
	for n := range stories {
		s := &story{company: newCompany(t), random: rand.New(rand.NewPCG(seed, n)), owners: map[string]*human{}, seen: seen} //nolint:gosec // it must repeat
		s.play()
	}
	t.Log(seen)
	for _, step := range append(slices.Collect(maps.Keys(edits)), "quorum", "delegate", "break glass", "grant", "denied", "outdated", "kept") {
		require.Positive(t, seen[step], "no history had: %s", step)
	}
}

func pick[T any](s *story, from ...T) T { return from[s.random.IntN(len(from))] }

func (s *story) note(format string, args ...any) {
	s.steps = append(s.steps, fmt.Sprintf(format, args...))
}

func (s *story) require(holds bool, promise string) {
	if !holds {
		s.t.Fatalf("%s\n%s", promise, strings.Join(s.steps, "\n"))
	}
}

// newAccount gives a human an account that no one has had.
func (s *story) newAccount(h *human, format string) string {
	account := fmt.Sprintf(format, 1000+len(s.owners))
	s.owners[account] = h
	return account
}

func (s *story) newName() string { return s.newAccount(nil, "name%d") }

// hire adds a human. One who is not in Slack has only a key, as the people that init writes.
func (s *story) hire(inSlack bool) *human {
	h := &human{}
	h.key = s.newAccount(h, "csp_%d")
	if inSlack {
		h.slack = s.newAccount(h, "U%d")
		h.email = s.newAccount(h, "m%d@example.com")
		h.login = s.newAccount(h, "login%d")
		h.actor = s.newAccount(h, "actor%d")
		s.inSlack(h.slack, h.email)
	}
	s.humans = append(s.humans, h)
	return h
}

// list returns an entry with some of a human's accounts. It has their member ID or their address, as enroll demands.
func (s *story) list(h *human, name string) entry {
	e := h.entry
	e.name = name
	if h.slack != "" {
		omitted := pick(s, &e.slack, &e.email, &e.actor)
		if s.byAddress {
			omitted = &e.slack
		}
		*omitted = ""
		*pick(s, &e.key, &e.login, &e.actor) = ""
		*pick(s, &e.key, &e.login, &e.login) = ""
	}
	return e
}

// humanOf returns the human whom an entry is meant to list.
func (s *story) humanOf(e entry) *human {
	return s.owners[cmp.Or(e.key, e.login, e.email, e.actor, e.slack)]
}

func (s *story) humanNamed(f file, name string) *human {
	for _, e := range f.people {
		if e.name == name {
			return s.humanOf(e)
		}
	}
	return s.owners[strings.TrimPrefix(name, "slack:")]
}

func (s *story) wrong(e entry) bool { return e.slack != "" && s.owners[e.slack] != s.humanOf(e) }

// mixedUp reports whether a file gives one human two entries. No design can see that.
func (s *story) mixedUp(f file) bool { return slices.ContainsFunc(f.people, s.wrong) }

func (s *story) play() {
	for range pick(s, 2, 3, 4, 30) {
		s.kinds = append(s.kinds, pick(s, slices.Sorted(maps.Keys(edits))...))
	}
	s.byAddress = s.random.IntN(3) == 0
	s.kinds = append(s.kinds, "mix up")
	f := file{enroll: s.byAddress || s.random.IntN(2) == 0, match: s.random.IntN(2) == 0}
	for range 5 {
		f.people = append(f.people, s.list(s.hire(f.enroll || s.random.IntN(5) > 0), s.newName()))
	}
	f.people[4].name = deputy
	f.people[1].delegate = pick(s, "", deputy)
	s.hire(true)
	f.owner = pick(s, "", f.people[0].name)
	s.note("start %+v", f)
	require.NoError(s.t, s.deploy(f))
	s.oldFile = s.file
	s.oldConfig = s.config
	for range 10 {
		for range 6 {
			pick(s, s.submit, s.vote, s.vote, s.vote)()
		}
		s.checkSends(s.file, s.config)
		s.edit()
		s.checkSends(s.file, s.config)
		s.checkSends(s.oldFile, s.oldConfig)
	}
}

func (s *story) process() (file, *policy.Config) {
	if s.random.IntN(3) == 0 {
		s.note("at the outdated process:")
		return s.oldFile, s.oldConfig
	}
	return s.file, s.config
}

func (s *story) submit() {
	f, config := s.process()
	h := pick(s, s.humans...)
	name := s.identify(config, pick(s, h.slack, h.key)).Name
	accepted, err := s.accept(config, pick(s, "staff", "crew", "both"), name)
	if err != nil {
		return
	}
	r := &request{requesters: []*human{s.humanNamed(f, f.owner)}}
	if name != "" {
		r.requesters = append(r.requesters, h)
	}
	for _, earlier := range s.requests {
		if _, covered, err := earlier.ticket.UseGrant(accepted, s.now); err == nil && s.random.IntN(3) == 0 {
			accepted = covered
			r.grant = &request{ticket: earlier.ticket, voters: earlier.voters, places: earlier.places}
			break
		}
	}
	r.ticket = accepted.Open(s.now).Ticket
	s.note("submit %s to %s for %q, with a grant: %t", r.ticket.ID, r.ticket.Plan.Rule, name, r.grant != nil)
	s.requests = append(s.requests, r)
	s.checkResults(r)
}

// vote has a human decide with one of their accounts. Those who have asked or voted try most often.
func (s *story) vote() {
	open := slices.DeleteFunc(slices.Clone(s.requests), func(r *request) bool { return !r.ticket.State.Open() })
	if len(open) == 0 {
		return
	}
	r := pick(s, open...)
	h := cmp.Or(pick(s, slices.Concat(r.voters, r.voters, r.requesters, []*human{nil, nil})...), pick(s, s.humans...))
	f, config := s.process()
	d := approvals.Decision{Verdict: approvals.Approve}
	switch n := s.random.IntN(16); {
	case n == 0:
		d.Verdict = approvals.GlassBroken
	case n < 4:
		d.Verdict = approvals.Deny
	case n < 10:
		d.Grant = &r.ticket.Plan.Grants.Choices()[1]
	}
	for _, account := range []string{pick(s, h.key, h.login, h.slack), h.slack, h.key} {
		err := s.decide(config, &r.ticket, account, d)
		if errors.Is(err, register.ErrDiffers) {
			s.seen["outdated"]++
		}
		if err != nil {
			continue
		}
		made := r.ticket.Decisions[len(r.ticket.Decisions)-1]
		s.note("%s %s with %s as %s for %q", d.Verdict, r.ticket.ID, account, made.Person, made.For)
		if !s.mixedUp(f) {
			s.require(!slices.Contains(r.requesters, h), "a requester has decided")
			s.require(!slices.Contains(r.deniers(), h), "a human has decided again after their denial")
		}
		r.voters = append(r.voters, h)
		r.places = append(r.places, s.humanNamed(f, made.For))
		s.seen[string(r.ticket.State)]++
	}
}

func (r *request) deniers() (out []*human) {
	for i, h := range r.voters {
		if r.ticket.Decisions[i].Verdict == approvals.Deny {
			out = append(out, h)
		}
	}
	return out
}

// checkSends checks each ticket that a process would send now. The tickets go on waiting, so later edits meet them too.
func (s *story) checkSends(f file, process *policy.Config) {
	for _, r := range s.requests {
		config, err := process.Agreed(r.ticket)
		if err != nil || r.ticket.State != approvals.Approved || s.mixedUp(f) {
			continue
		}
		if tr, err := r.ticket.Claim("worker", config.Directory(), config.AtSend(r.ticket, s.now), s.now); err == nil {
			s.checkApprovers(r, tr.Ticket, config)
		}
	}
}

func (s *story) checkApprovers(r *request, sent approvals.Ticket, config *policy.Config) {
	kind, votes := "quorum", r
	if sent.UsesGrant() {
		kind, votes = "grant", r.grant
	}
	humans := map[*human]bool{}
	for _, d := range sent.Approvals() {
		i := slices.IndexFunc(votes.ticket.Decisions, func(other approvals.Decision) bool { return other.At.Equal(d.At) })
		h := votes.voters[i]
		humans[h] = true
		s.require(!slices.Contains(r.requesters, h), "the requester's approval sends "+sent.ID)
		s.require(slices.Contains(s.namesOf(h, config), config.Directory().CurrentName(d.Person)), "another human has revived an approval of "+sent.ID)
		if d.For != "" {
			s.seen["delegate"]++
			s.require(!slices.Contains(r.requesters, votes.places[i]), "the requester's delegate sends "+sent.ID)
		}
		if d.Verdict == approvals.GlassBroken {
			kind = "break glass"
		}
	}
	s.seen[kind]++
	s.require(len(humans) >= 2 || kind == "break glass", "one human sends "+sent.ID)
}

// namesOf returns the names under which a process has a human's accounts, also their former keys.
func (s *story) namesOf(h *human, config *policy.Config) (names []string) {
	for account, owner := range s.owners {
		if owner == h {
			name, _ := policy.PersonOf(config.Directory(), account)
			names = append(names, cmp.Or(s.identify(config, account).Name, name))
		}
	}
	return names
}

// checkResults checks that only a ticket's requesters and the caller's owner can read its result or answer for it.
func (s *story) checkResults(r *request) {
	if slices.ContainsFunc(r.requesters, func(h *human) bool { return h != nil && h.confused }) {
		return
	}
	for i, config := range []*policy.Config{s.config, s.oldConfig} {
		f := []file{s.file, s.oldFile}[i]
		for _, h := range s.humans {
			for _, account := range []string{h.slack, h.key, h.login} {
				name := s.identify(config, account).Name
				newOwner := name == f.owner && !slices.Contains(r.ticket.Plan.Excluded, name)
				if name != "" && !newOwner && !slices.Contains(r.requesters, h) {
					reads := config.Own(name, r.ticket) || r.ticket.MayAnswer(name, config.Directory())
					s.require(!reads, account+" gets the result of "+r.ticket.ID)
				}
			}
		}
	}
}

// rights lists the results that each name can read, and its approvals that count or are not needed.
func (s *story) rights() map[[3]string]bool {
	out := map[[3]string]bool{}
	for _, r := range s.requests {
		out[[3]string{r.ticket.OnBehalfOf, "result", r.ticket.ID}] = s.config.Own(r.ticket.OnBehalfOf, r.ticket)
		for i, d := range r.ticket.Decisions {
			alone := r.ticket
			alone.Decisions = alone.Decisions[i : i+1]
			out[[3]string{d.Person, "approval", r.ticket.ID}] = d.For == "" && alone.Tally(0, s.config.Directory()).Have == 1
		}
	}
	return out
}

func (f *file) rename(i int, to string) {
	if f.owner == f.people[i].name {
		f.owner = to
	}
	for j := range f.people {
		if f.people[j].delegate == f.people[i].name {
			f.people[j].delegate = to
		}
	}
	f.people[i].name = to
}

// edits change the entry i of a file, or Slack's data about its human.
var edits = map[string]func(s *story, f *file, i int, h *human){
	"rename": func(s *story, f *file, i int, _ *human) { f.rename(i, s.newName()) },
	"namesake": func(s *story, f *file, i int, h *human) {
		f.people = append(f.people, s.list(s.hire(h.slack != ""), f.people[i].name))
		f.rename(i, s.newName())
	},
	"new hire with the name": func(s *story, f *file, i int, _ *human) {
		hire := s.hire(true)
		f.people[i] = s.list(hire, f.people[i].name)
		f.people[i].slack = hire.slack // otherwise it could look like a new address
	},
	"remove": func(s *story, f *file, i int, _ *human) {
		f.rename(i, "")
		f.people = slices.Delete(f.people, i, i+1)
		f.enroll = f.enroll || s.random.IntN(2) == 0
	},
	"list": func(s *story, f *file, _ int, _ *human) {
		h := pick(s, s.humans...)
		if !slices.ContainsFunc(f.people, func(e entry) bool { return s.humanOf(e) == h }) {
			f.people = append(f.people, s.list(h, s.newName()))
		}
	},
	"other accounts": func(s *story, f *file, i int, h *human) { f.people[i] = s.list(h, f.people[i].name) },
	"rotate": func(s *story, f *file, i int, h *human) {
		if f.people[i].key != "" {
			h.key = s.newAccount(h, "csp_%d")
			f.people[i].key = h.key
		}
	},
	"address in the file": func(s *story, f *file, i int, h *human) {
		if f.people[i].email != "" {
			f.people[i].email = s.newAccount(h, "m%d@example.com")
		}
	},
	"address in Slack": func(s *story, _ *file, _ int, h *human) {
		if h.slack != "" {
			h.email = s.newAccount(h, "m%d@example.com")
			s.inSlack(h.slack, h.email)
		}
	},
	"link": func(s *story, f *file, i int, h *human) {
		name := f.people[i].name
		if h.slack != "" && s.config.Directory().SlackID(name) == "" && s.facts.EverLinked[h.slack] == "" {
			s.link(name, h.slack)
		}
	},
	"mix up": func(s *story, f *file, i int, h *human) {
		if other := &f.people[s.random.IntN(len(f.people))]; other.slack != "" && f.people[i].slack != "" {
			h.confused = true
			s.humanOf(*other).confused = true
			other.slack, f.people[i].slack = f.people[i].slack, other.slack
		}
	},
	"away": func(s *story, f *file, i int, _ *human) {
		f.people[i].delegate = pick(s, deputy, pick(s, f.people...).name)
	},
	"enroll": func(_ *story, f *file, _ int, _ *human) { f.enroll = !f.enroll },
	"undo":   func(s *story, f *file, _ int, _ *human) { *f = s.oldFile },
}

func (s *story) edit() {
	kind := pick(s, s.kinds...)
	before, config, rights := s.file, s.config, s.rights()
	f := before
	f.people = slices.Clone(f.people)
	i := s.random.IntN(len(f.people))
	edited := s.humanOf(f.people[i])
	if s.mixedUp(f) {
		kind = "undo"
	}
	edits[kind](s, &f, i, edited)
	if s.deploy(f) != nil { // the service refuses such a file
		s.record()
	}
	s.seen[kind]++
	s.note("%s of %s: %+v", kind, before.people[i].name, s.file)
	s.oldFile = before
	s.oldConfig = s.join(config)

	after := s.rights()
	for right, had := range rights {
		at := slices.IndexFunc(before.people, func(e entry) bool { return e.name == right[0] })
		if !had || at < 0 || right[0] == s.file.owner || before.enroll != s.file.enroll {
			continue
		}
		if h := s.humanOf(before.people[at]); h != nil && h.confused { // a bar can follow their member ID
			continue
		}
		untouched := slices.Contains(s.file.people, before.people[at]) && at != i
		if untouched || kind == "rotate" || kind == "away" {
			s.seen["kept"]++
			s.require(after[right], fmt.Sprint("the edit has cost a right: ", right))
		}
	}
	for _, r := range s.requests {
		s.checkResults(r)
		if s.random.IntN(2) == 0 { // a vote or a send can come before the reassessment
			s.reassess(&r.ticket)
		}
	}
}
