package policy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// RequestersSlack is the value of [Caller.Requesters] that lets a caller act for any colleague in Slack.
const RequestersSlack = "slack"

var requestersPattern = regexp.MustCompile("^" + RequestersSlack + "$")

// HasUnlistedPeople reports whether a Slack account can count as a person without being listed: as a member of an enrolling
// group, or as a requester.
func (c *Config) HasUnlistedPeople() bool { return c.Enrolls() || len(c.directory.SlackRequesters) > 0 }

// RequesterRefusal is [Config.SlackRefusal] for a requester, who may be a guest.
func (c *Config) RequesterRefusal(u SlackUser) string {
	u.Guest = false
	return c.SlackRefusal(u)
}

// MemberID returns the Slack account that a text names as U0123ABCD or slack:U0123ABCD, in any case.
func MemberID(text string) (string, bool) {
	id := strings.TrimPrefix(strings.ToUpper(text), "SLACK:")
	// A lower-case word, such as the name ursula, is no member ID.
	plausible := strings.HasSuffix(text, id) || strings.ContainsAny(id, "0123456789")
	return id, plausible && config.UserPattern.MatchString(id)
}

// ErrNoRequester means that a text names no one for whom a caller may act.
var ErrNoRequester = errors.New("must be the name or e-mail address of a configured person")

// RequesterOf resolves the on_behalf_of of a caller's call to a stored name. Under requesters: slack, it needs the facts of
// the account that who names. Its errors follow the name of the field.
func (c *Config) RequesterOf(caller Caller, who string) (string, error) {
	switch person, known := PersonOf(c.directory, cmp.Or(who, caller.Person)); {
	case caller.Person != "" && person != caller.Person:
		return "", fmt.Errorf("is not a listed name or address of %s, whose own caller this is; leave it out", caller.Person)
	case known:
		return person, nil
	}
	if caller.Requesters != RequestersSlack {
		return "", ErrNoRequester
	}
	if holder, taken := c.holders[mailbox(who)]; taken {
		return c.People[holder].Name, nil
	}
	u, found := c.SlackUserNamed(who)
	switch why := c.RequesterRefusal(u); {
	case !found || u.Deleted && u.Name == "":
		return "", errors.New("must be the e-mail address or member ID of a person in the Slack workspace, or the name of a configured person")
	case why != "":
		return "", errors.New("cannot be a requester, because " + why)
	case u.Email == "" && c.needsAddresses():
		return "", errors.New("cannot be a requester, because Countersign cannot read the account's e-mail address to rule out " +
			"that it is an approver's; an operator must give the Slack app the scope users:read.email")
	}
	if person, known := PersonOf(c.directory, extid.Person(u.ID)); known {
		return person, nil
	}
	return extid.Person(u.ID), nil
}

// AssumeRequester is [Config.RequesterOf] for trying the rules without Slack. It takes any member ID for an account of the
// workspace.
func (c *Config) AssumeRequester(caller Caller, who string) (string, bool) {
	person, err := c.RequesterOf(caller, who)
	if id, ok := MemberID(who); ok && err != nil && c.HasUnlistedPeople() && caller.Person == "" {
		_, known := c.SlackUser(id)
		return extid.Person(id), !known
	}
	return person, err == nil
}

// SlackUserNamed returns the known account with a member ID or an e-mail address. It prefers an account that is in use.
func (c *Config) SlackUserNamed(who string) (found SlackUser, ok bool) {
	if id, isID := MemberID(who); isID {
		return c.SlackUser(id)
	}
	address := approvals.Address(who)
	for _, u := range c.facts.Users {
		if u.Email == "" || approvals.Address(u.Email) != address {
			continue
		}
		better := found.Deleted && !u.Deleted || found.Deleted == u.Deleted && u.ReadAt.After(found.ReadAt)
		if !ok || better {
			found, ok = u, true
		}
	}
	return found, ok
}

// TokenRequester is the person whom a caller's token names as the requester of its calls.
type TokenRequester struct {
	Person string
	Proof  approvals.RequesterProof
	// Refusal says why the token may submit nothing. Person is then "".
	Refusal string
}

// RequesterByToken returns the requester in a token of a caller. It returns nil if no login that accepts the token has a
// requester claim.
func (c *Config) RequesterByToken(caller Caller, issuer, subject string, claims map[string]any) (found *TokenRequester) {
	for _, l := range caller.Logins {
		if l.Requester == "" || !l.takes(issuer, subject, claims) {
			continue
		}
		id, _ := claims[l.Requester].(string)
		r := c.actorOf(approvals.RequesterProof{Issuer: issuer, Claim: l.Requester, ID: id})
		switch {
		case r.Refusal != "":
			return r
		case found != nil && found.Person != r.Person:
			return &TokenRequester{Refusal: "two logins of this caller take the token, and their requester claims name different people"}
		}
		found = r
	}
	return found
}

func (c *Config) actorOf(proof approvals.RequesterProof) *TokenRequester {
	if proof.ID == "" {
		return &TokenRequester{Refusal: fmt.Sprintf("the token has no claim %q that is a string, so it names no requester", proof.Claim)}
	}
	i := slices.IndexFunc(c.People, func(p approvals.Person) bool { return slices.Contains(p.Actors, proof.Issuer+" "+proof.ID) })
	if i < 0 {
		return &TokenRequester{Proof: proof, Refusal: fmt.Sprintf("the token's %s is %q, and no person has that id; an operator must add it to a person's actors",
			proof.Claim, phrase.Shorten(proof.ID))}
	}
	return &TokenRequester{Person: c.People[i].Name, Proof: proof}
}

// actor decodes an id by which a job's token names a person.
func (d *decoder) actor(p *personDraft) yamlfile.Field {
	return func(n ast.Node) {
		a := accountDraft{at: d.At(n)}
		d.Object(n, "an actor", yamlfile.Fields{"issuer": d.Word(&a.issuer), "id": func(n ast.Node) {
			if n.Type() == ast.IntegerType { // as it is written, so that 007 stays 007
				a.subject = yamlfile.Word{Text: n.GetToken().Value, At: d.At(n)}
				return
			}
			d.Word(&a.subject)(n)
		}}, "issuer", "id")
		p.actors = append(p.actors, a)
	}
}

// commonClaims can have the same value in the tokens of any project at GitHub, GitLab, Buildkite, HCP Terraform or Google.
var commonClaims = []string{
	"actor", "actor_id", "base_ref", "ci_config_sha", "deployment_tier", "environment", "environment_action", "environment_protected", "event_name",
	"head_ref", "job_workflow_ref", "job_workflow_sha", "pipeline_source", "ref", "ref_path", "ref_protected", "ref_type", "repository_visibility",
	"project_visibility", "run_attempt", "run_number", "runner_environment", "runner_id", "sha", "user_access_level", "user_email", "user_id",
	"user_login", "workflow", "workflow_sha", "job_source", "groups_direct",
	"build_branch", "build_commit", "build_number", "build_source", "build_tag", "pipeline_slug", "step_key",
	"terraform_project_name", "terraform_run_phase", "terraform_workspace_name", "email_verified",
}

// checkRequesters checks the settings that say who may be a requester.
func (d *decoder) checkRequesters() {
	var issuers []string
	for _, l := range d.draft.logins {
		issuers = append(issuers, l.Issuer)
	}
	actors := registry{}
	for _, p := range d.draft.people {
		for _, a := range p.actors {
			d.checkKnownIssuer(a.issuer, issuers)
			if a.issuer.Text != "" && a.subject.Text != "" {
				d.add(actors, "the actor", yamlfile.Word{Text: a.issuer.Text + " " + a.subject.Text, At: a.subject.At})
			}
		}
	}
	for _, c := range d.draft.callers {
		if c.requesters.Text != "" && !d.Service.Slack.Present {
			d.Problem(c.requesters.At, `add the section "slack"`, "requesters: slack needs Slack to be configured")
		}
		for _, l := range c.logins {
			d.checkNamesProject(l)
		}
	}
}

// checkNamesProject reports a login that any project's job can use.
func (d *decoder) checkNamesProject(l callerLoginDraft) {
	if l.Subject != "" || len(l.Claims) == 0 {
		return
	}
	for name := range l.Claims {
		if name != l.Requester && !slices.Contains(commonClaims, name) {
			return
		}
	}
	d.Problem(l.at, "add a subject, or a claim that names the project, such as repository", "the login has only claims that a job of any project can carry")
}
