package policy

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/mail"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// maxAccounts bounds the accounts of one kind that a person has.
const maxAccounts = 10

func (d *decoder) person(n ast.Node) {
	p := personDraft{at: d.At(n)}
	slack := func(dst *yamlfile.Word) yamlfile.Field {
		return d.Matching(dst, config.UserPattern, "slack must be a member id, such as U0123ABCD, not a name")
	}
	d.Object(n, "a person", yamlfile.Fields{
		"name":       d.name(&p.name),
		"slack":      d.accounts("slack", &p.slack, slack),
		"email":      d.accounts("email", &p.email, d.email),
		"key_sha256": d.oneKey(&p.keys),
		"keys":       d.apiKeys(&p.keys, false),
		"login":      d.OneOrMore("login", maxLogins, d.account(&p)),
		"actors":     d.OneOrMore("actors", maxAccounts, d.actor(&p)),
		"away":       d.away(&p),
		"manager":    d.Word(&p.manager),
	}, "name")
	if m, ok := n.(*ast.MappingNode); ok && !slices.ContainsFunc(identifying, func(f string) bool { return yamlfile.HasField(m, f) }) {
		d.Problem(p.at, "", "a person needs slack, email, key_sha256, keys, login or actors: without one they cannot be identified")
	}
	d.checkOneWay(n)
	d.checkKeyNames(p.keys)
	d.draft.people = append(d.draft.people, p)
}

// identifying are the fields that identify a person. At least one is required.
var identifying = []string{"slack", "email", "key_sha256", "keys", "login", "actors"}

// accounts decodes one account or a list of distinct accounts, in order.
func (d *decoder) accounts(what string, dst *[]yamlfile.Word, form func(*yamlfile.Word) yamlfile.Field) yamlfile.Field {
	return d.OneOrMore(what, maxAccounts, func(n ast.Node) {
		var w yamlfile.Word
		form(&w)(n)
		switch {
		case w.Text == "":
		case slices.ContainsFunc(*dst, func(before yamlfile.Word) bool { return strings.EqualFold(before.Text, w.Text) }):
			d.Problem(w.At, "", "%s has %q twice", what, phrase.Shorten(w.Text))
		default:
			*dst = append(*dst, w)
		}
	})
}

// account decodes a person's account at an identity provider.
func (d *decoder) account(p *personDraft) yamlfile.Field {
	return func(n ast.Node) {
		a := accountDraft{at: d.At(n)}
		d.Object(n, "login", yamlfile.Fields{"issuer": d.Word(&a.issuer), "subject": d.Word(&a.subject)}, "issuer", "subject")
		p.logins = append(p.logins, a)
	}
}

func (d *decoder) email(dst *yamlfile.Word) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		if w.Text == "" {
			return
		}
		if a, err := mail.ParseAddress(w.Text); err != nil || a.Address != w.Text {
			d.Problem(w.At, "", "email is not an e-mail address")
			return
		}
		*dst = w
	}
}

func (d *decoder) group(n ast.Node) {
	g := groupDraft{at: d.At(n)}
	d.Object(n, "a group", yamlfile.Fields{
		"name":            d.name(&g.name),
		"members":         d.Words("members", &g.members),
		"slack_usergroup": d.Matching(&g.live, config.GroupPattern, "slack_usergroup must be the id of a Slack user group, such as S0123ABCD, not its handle"),
		"enroll":          d.Boolean(&g.enroll),
		"manager":         d.Word(&g.manager),
		"pagerduty":       d.groupSchedule(&g),
		"hours":           d.hours(&g),
	}, "name")
	if m, ok := n.(*ast.MappingNode); ok {
		members, live, schedule := yamlfile.HasField(m, "members"), yamlfile.HasField(m, "slack_usergroup"), yamlfile.HasField(m, "pagerduty")
		switch {
		case members && live:
			d.Problem(g.at, "remove one of them", "a group has members or slack_usergroup, not both")
		case schedule && (members || live):
			d.Problem(g.at, "use two groups", "a group with pagerduty cannot have members or slack_usergroup")
		case !members && !live && !schedule:
			d.Problem(g.at, "", `a group needs the field "members" or "slack_usergroup" or "pagerduty"`)
		case g.enroll && !live:
			d.Problem(g.at, "remove enroll", "enroll applies only with slack_usergroup")
		}
	}
	d.draft.groups = append(d.draft.groups, g)
}

func (d *decoder) caller(n ast.Node) {
	c := callerDraft{at: d.At(n), limits: Limits{Open: defaultOpen, Waiting: defaultWaiting}}
	d.Object(n, "a caller", yamlfile.Fields{
		"name":       d.name(&c.name),
		"key_sha256": d.oneKey(&c.keys),
		"keys":       d.apiKeys(&c.keys, true),
		"login":      d.OneOrMore("login", maxCallerLogins, d.callerLogin(&c)),
		"limits":     d.limits(&c.limits),
		"owners":     d.Words("owners", &c.owners),
		"person":     d.Word(&c.person),
		"requesters": d.Matching(&c.requesters, requestersPattern, "requesters must be slack; leave it out to accept only configured people"),
		"upstreams":  d.Words("upstreams", &c.upstreams),
		"callbacks":  d.callbacks(&c),
	}, "name", "upstreams")
	if m, ok := n.(*ast.MappingNode); ok && !yamlfile.HasField(m, "key_sha256") && !yamlfile.HasField(m, "keys") && !yamlfile.HasField(m, "login") {
		c.keyless = true
	}
	d.checkOneWay(n)
	d.checkKeyNames(c.keys)
	d.draft.callers = append(d.draft.callers, c)
}

// keyHash decodes the hash of an API key. It may be a literal, because it is not secret, or a reference.
func (d *decoder) keyHash(dst *[32]byte, at *yamlfile.Pos) yamlfile.Field {
	return func(n ast.Node) {
		scalar, ok := n.(ast.ScalarNode)
		if !ok {
			d.Problem(d.At(n), severalKeysHint, "%s must be text, not %s", d.Label, yamlfile.Kind(n))
			return
		}
		text := scalar.GetToken().Value
		if strings.HasPrefix(text, "env:") || strings.HasPrefix(text, "file:") {
			value, err := d.Resolve(text)
			if err != nil {
				d.Problem(d.At(n), "", "%s", err)
				return
			}
			text = strings.TrimSpace(value)
		}
		sum, err := hex.DecodeString(text)
		if err != nil || len(sum) != sha256.Size {
			d.Problem(d.At(n), hashHint(text), "%s must be the SHA-256 of the key: 64 hex digits", d.Label)
			return
		}
		copy(dst[:], sum)
		*at = d.At(n)
	}
}

func hashHint(text string) string {
	if strings.HasPrefix(text, keyPrefix) || strings.HasPrefix(text, personPrefix) {
		return "this is the key itself: put its hash here, and keep the key out of the file"
	}
	return ""
}

// signingKey accepts a Standard Webhooks secret.
func signingKey(value string) error {
	encoded, ok := strings.CutPrefix(value, "whsec_")
	key, err := base64.StdEncoding.Strict().DecodeString(encoded)
	if !ok || err != nil || strings.ContainsAny(value, "\r\n") || len(key) < 24 || len(key) > 64 {
		return errors.New("is not whsec_ followed by the base64 of 24 to 64 bytes")
	}
	return nil
}
