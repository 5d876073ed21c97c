package register_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/policy"
)

const issuer = "https://login.example.com"

// deputy is the one listed person who is not in the group staff.
const deputy = "deputy"

// entry is a line under people.
type entry struct{ name, slack, email, key, login, actor, delegate string }

// file is a configuration. The listed people are in the group staff, and everyone in Slack is in the user group of crew.
type file struct {
	people        []entry
	owner         string
	enroll, match bool
}

func (e entry) yaml() string {
	text := "name: " + e.name
	for _, field := range [][2]string{
		{e.slack, "slack: [%s]"},
		{e.email, "email: %s"},
		{e.login, "login: {issuer: '" + issuer + "', subject: %s}"},
		{e.actor, "actors: [{issuer: '" + issuer + "', id: %s}]"},
		{e.delegate, "away: {until: 2030-01-01, delegate: %s}"},
	} {
		if field[0] != "" {
			text += ", " + fmt.Sprintf(field[1], field[0])
		}
	}
	if e.key != "" {
		text += fmt.Sprintf(", key_sha256: '%x'", sha256.Sum256([]byte(e.key)))
	}
	return "{" + text + "}"
}

func (f file) load() (*policy.Config, error) {
	var people, names []string
	for _, e := range f.people {
		people = append(people, e.yaml())
		if e.name != deputy {
			names = append(names, e.name)
		}
	}
	match := ""
	if f.match {
		match = ", match_email: true, email_domains: [example.com]"
	}
	text := fmt.Sprintf(`server: {public_url: "https://gate.example.com"}
slack: {bot_token: env:TOKEN, signing_secrets: [env:TOKEN], team_ids: [T0ACME], app_id: A0GATE, channel: C0ASK%s}
logins: [{issuer: %q, audience: gate}]
upstreams: [{name: billing, base_url: "https://billing.example.com"}]
people: [%s]
groups: [{name: staff, members: [%s]}, {name: crew, slack_usergroup: S0CREW, enroll: %t}]
callers: [{name: bot, key_sha256: '%064d', upstreams: [billing], owners: [%s]}]
rules:
`, match, issuer, strings.Join(people, ", "), strings.Join(names, ", "), f.enroll, 1, f.owner)
	for _, rule := range [][2]string{{"staff", "staff"}, {"crew", "crew"}, {"both", "staff, crew"}} {
		text += fmt.Sprintf(`  - {name: %s, match: {upstream: billing, methods: [POST], path: /%[1]s}, execute_within: 1h, break_glass: {from: [%[2]s]},
    grants: {max_duration: 1h, max_calls: 50}, stages: [{name: one, denials: 2, need: [{from: [%[2]s], approvals: 2}]}]}
`, rule[0], rule[1])
	}
	return policy.Parse("countersign.yaml", []byte(text), func(string) string { return "xoxb-0123456789abcdef0123456789abcdef" })
}

// company is a service without its database: a file, Slack's data, the stored register and a clock.
type company struct {
	t     *testing.T
	now   time.Time
	file  file
	facts policy.Facts
	cache register.Cache
	// config is that of the process which has the newest file.
	config *policy.Config
}

func newCompany(t *testing.T) *company {
	t.Helper()
	c := &company{t: t, now: time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC), facts: policy.Facts{
		Users: map[string]policy.SlackUser{}, Links: map[string]string{}, EverLinked: map[string]string{}, LinkedAt: map[string]time.Time{},
	}}
	c.cache.Store(&register.Register{})
	return c
}

func (c *company) tick() time.Time {
	c.now = c.now.Add(time.Second)
	return c.now
}

// inSlack adds an account to Slack, or changes its address.
func (c *company) inSlack(id, address string) {
	c.facts.Users[id] = policy.SlackUser{ID: id, TeamID: "T0ACME", Email: address, EmailConfirmed: true}
	c.facts.Groups = map[string]policy.SlackGroup{"S0CREW": {ID: "S0CREW", Members: slices.Sorted(maps.Keys(c.facts.Users))}}
}

func (c *company) link(name, id string) {
	c.facts.Links[name] = id
	c.facts.EverLinked[id] = name
	c.facts.LinkedAt[id] = c.tick()
}

// join returns a process's configuration with Slack's data and the stored register.
func (c *company) join(config *policy.Config) *policy.Config {
	return config.WithRegister(c.facts, &c.cache)
}

// deploy loads a file in the newest process, which writes the register.
func (c *company) deploy(f file) error {
	config, err := f.load()
	if err == nil {
		c.file = f
		c.config = config
		c.record()
	}
	return err
}

func (c *company) record() {
	raw, err := json.Marshal(c.join(c.config).Directory().Register.Record(c.tick()))
	require.NoError(c.t, err)
	var stored register.Register
	require.NoError(c.t, json.Unmarshal(raw, &stored))
	c.cache.Store(&stored)
	c.config = c.join(c.config)
	require.True(c.t, c.view().Recorded(), "one write must be enough: %+v", c.view().Changes())
}

func (c *company) view() *register.View { return c.config.Directory().Register }

// accept checks a call under the rule staff, crew or both.
func (c *company) accept(config *policy.Config, rule, onBehalfOf string) (approvals.Accepted, error) {
	caller, _ := config.Caller("bot")
	call := approvals.Call{Upstream: "billing", Method: "POST", Path: "/" + rule, Key: approvals.NewKey([32]byte{1}, false)}
	plan := config.Plan(caller, onBehalfOf, call, c.tick())
	if err := config.Directory().Register.Check(append(plan.Excluded, onBehalfOf)...); err != nil {
		return approvals.Accepted{}, err
	}
	sum := sha256.Sum256([]byte(c.now.String()))
	s := approvals.Submission{ID: approvals.TicketID([16]byte(sum[:16])), Caller: "bot", OnBehalfOf: onBehalfOf, Call: call}
	return approvals.Accept(s, plan, config.Directory().At(c.now))
}

// identify returns the actor behind a member ID, a key or a login. Its name is "" if the process does not know it.
func (c *company) identify(config *policy.Config, account string) approvals.Actor {
	if strings.HasPrefix(account, "U") {
		p, _ := config.Directory().BySlack(account)
		return approvals.Actor{Kind: approvals.ActorPerson, Name: p.Name, Via: "slack", Ref: "T0ACME/" + account}
	}
	p, known := config.PersonByKey(account, c.now)
	if !known {
		p, _ = config.PersonByLogin(issuer, account, "")
	}
	return approvals.Actor{Kind: approvals.ActorPerson, Name: p.Name, Via: "api"}
}

// decide has an account decide at a process, and changes the ticket if that counts.
func (c *company) decide(config *policy.Config, ticket *approvals.Ticket, account string, d approvals.Decision) error {
	actor := c.identify(config, account)
	config, err := config.Agreed(*ticket, actor.Name)
	if err != nil {
		return err
	}
	d.Person = actor.Name
	d.Digest = ticket.Digest
	d.Stage = ticket.Stage
	d.Comment = "as we have discussed at length"
	tr, err := ticket.Decide(actor, d, config.Directory(), c.tick())
	if err == nil {
		*ticket = tr.Ticket
	}
	return err
}

func (c *company) reassess(ticket *approvals.Ticket) {
	if tr, _ := c.config.Reassess(*ticket, c.tick()); !tr.Empty() {
		*ticket = tr.Ticket
	}
}
