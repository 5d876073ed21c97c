package policy

import (
	"net/url"
	"slices"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// Login is an identity provider whose tokens people may log in with.
type Login struct {
	// Issuer is the exact issuer of the tokens: an https URL, or http on loopback. Audience is their required audience.
	Issuer, Audience string
	// Email lets a verified e-mail address identify a person who has no subject configured for this issuer. Default
	// false.
	Email bool
	// ClientID is the console's OAuth client ID. If it is "", this provider is not used for the console. ClientSecret
	// is zero for a public client.
	ClientID     string `json:",omitempty"`
	ClientSecret Secret `json:"-"`
	// Roles maps the provider's claims to console roles. It may be nil.
	Roles *LoginRoles `json:",omitempty"`
	// CA, Proxy and ProxyAuthorization are as in [Upstream]. They apply to every request for this provider.
	CA                 Secret   `json:",omitzero"`
	Proxy              *url.URL `json:",omitempty"`
	ProxyAuthorization Secret   `json:",omitzero"`
}

// account identifies a person at an identity provider.
type account struct{ issuer, subject string }

// maxLogins bounds the identity providers, and the logins of one person.
const maxLogins = 5

func (d *decoder) login(n ast.Node) {
	var l loginDraft
	var audience, client yamlfile.Word
	var authorizationAt yamlfile.Pos
	d.Object(n, "a login", yamlfile.Fields{
		"issuer":   d.Word(&l.issuer),
		"audience": d.Word(&audience),
		"email":    d.Boolean(&l.Email),

		"client_id":     d.Word(&client),
		"client_secret": d.Secret(&l.ClientSecret, nil),
		"roles":         d.loginRoles(&l.Roles),

		"ca":                  d.Secret(&l.CA, config.Authorities),
		"proxy":               d.Proxy(&l.Proxy),
		"proxy_authorization": d.WithPos(&authorizationAt, d.Secret(&l.ProxyAuthorization, config.HeaderSafe)),
	}, "issuer", "audience")
	l.Issuer, l.Audience, l.ClientID = l.issuer.Text, audience.Text, client.Text
	if l.ClientID == "" && !l.ClientSecret.IsZero() {
		d.Problem(d.At(n), "", "client_secret needs client_id")
	}
	if l.ClientID == "" && l.Roles != nil {
		d.Problem(d.At(n), "", "roles apply only to console logins, which need client_id")
	}
	d.NeedProxy(n, authorizationAt, "set proxy")
	if l.Issuer != "" {
		d.checkIssuer(l.issuer)
	}
	d.draft.logins = append(d.draft.logins, l)
}

func (d *decoder) checkIssuer(w yamlfile.Word) {
	if err := config.CheckBase(w.Text); err != nil {
		d.Problem(w.At, "", "issuer %s", err)
		return
	}
	if u, err := url.Parse(w.Text); err == nil && u.Scheme == "http" && !config.IsLoopback(u.Hostname()) {
		d.Problem(w.At, "", "issuer must be https unless its host is a loopback address")
	}
}

// checkLogins checks for duplicate issuers and for references to unknown ones.
func (d *decoder) checkLogins() {
	issuers, names := registry{}, []string{}
	for i, l := range d.draft.logins {
		d.add(issuers, "the issuer", l.issuer)
		names = append(names, l.Issuer)
		if i == maxLogins {
			d.Problem(l.issuer.At, "", "at most %d logins are allowed", maxLogins)
		}
	}
	for _, p := range d.draft.people {
		for _, a := range p.logins {
			d.checkKnownIssuer(a.issuer, names)
		}
	}
	d.checkCallerLogins(names)
}

func (d *decoder) checkKnownIssuer(w yamlfile.Word, issuers []string) {
	if w.Text != "" && !slices.Contains(issuers, w.Text) {
		d.Problem(w.At, orElse(phrase.DidYouMean(w.Text, issuers), "list it under logins"), "unknown issuer %q", phrase.Shorten(w.Text))
	}
}

func orElse(hint, other string) string {
	if hint == "" {
		return other
	}
	return hint
}

// PersonByKey finds the person who holds an unexpired personal API key. A caller's key never matches, even if its hash
// is listed.
func (c *Config) PersonByKey(key string, now time.Time) (approvals.Person, bool) {
	holder, ok := c.byPersonKey.find(key, keyPrefix)
	if !ok || !holder.key.live(now) {
		return approvals.Person{}, false
	}
	return c.People[holder.index], true
}

// PersonByLogin finds a person by issuer and subject. If the issuer's login allows it, a person with no subject at that
// issuer is also found by e-mail address. A person who has one is not, because addresses get reassigned. email must be
// verified by the provider, or "".
func (c *Config) PersonByLogin(issuer, subject, email string) (approvals.Person, bool) {
	if i, ok := c.byAccount[account{issuer, subject}]; ok {
		return c.People[i], true
	}
	trusted := slices.ContainsFunc(c.logins, func(l Login) bool { return l.Issuer == issuer && l.Email })
	i, ok := c.byEmail[approvals.Address(email)]
	if !ok || !trusted || email == "" || c.pinned[c.People[i].Name][issuer] {
		return approvals.Person{}, false
	}
	return c.People[i], true
}

// Operator reports whether the named person is an operator.
func (c *Config) Operator(person string) bool { return c.directory.Members(c.Operators)[person] }

// ReachableOperators returns the operators whom advice may name. One with neither a Slack account nor an address is a program.
func (c *Config) ReachableOperators() []string {
	dir := c.Directory()
	return slices.DeleteFunc(approvals.Names(dir.Members(c.Operators)), func(name string) bool {
		p := dir.People[name]
		return p.Slack == "" && p.Email == "" && len(p.Accounts) == 0
	})
}

// Auditor reports whether the named person is an auditor.
func (c *Config) Auditor(person string) bool { return c.directory.Members(c.Auditors)[person] }

// Logins lists the identity providers. The caller must not modify the result.
func (c *Config) Logins() []Login { return c.logins }

// identities builds the indexes that find people by key, login and address.
func (c *Config) identities(people []personDraft) {
	c.byPersonKey, c.byAccount = make(keyIndex), make(map[account]int)
	c.byEmail, c.pinned = make(map[string]int), make(map[string]map[string]bool)
	for i, p := range people {
		for _, k := range p.keys {
			c.byPersonKey.add(k.CallerKey, i)
		}
		for _, w := range p.email {
			c.byEmail[approvals.Address(w.Text)] = i
		}
		c.pinned[p.name.Text] = make(map[string]bool, len(p.logins))
		for _, a := range p.logins {
			c.byAccount[account{a.issuer.Text, a.subject.Text}] = i
			c.pinned[p.name.Text][a.issuer.Text] = true
		}
	}
}
