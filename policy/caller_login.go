package policy

import (
	"slices"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const (
	// maxCallerLogins bounds the logins of one caller. maxClaims bounds the claims of one login.
	maxCallerLogins = 20
	maxClaims       = 20
	maxClaimName    = 200
)

// checkedClaims are checked for every token or have a field of their own, so claims may not list them.
var checkedClaims = []string{"iss", "sub", "aud", "azp", "exp", "nbf", "iat"}

type callerLoginDraft struct {
	CallerLogin
	at              yamlfile.Pos
	issuer, subject yamlfile.Word
}

// callerLogin decodes one login of a caller.
func (d *decoder) callerLogin(c *callerDraft) yamlfile.Field {
	return func(n ast.Node) {
		l := callerLoginDraft{at: d.At(n)}
		var requester yamlfile.Word
		d.Object(n, "login", yamlfile.Fields{
			"requester": d.Word(&requester),
			"issuer":    d.Word(&l.issuer),
			"subject":   d.Word(&l.subject),
			"claims":    d.claims(&l),
		}, "issuer")
		l.Issuer, l.Subject, l.Requester = l.issuer.Text, l.subject.Text, requester.Text
		if m, ok := n.(*ast.MappingNode); ok && !yamlfile.HasField(m, "subject") && !yamlfile.HasField(m, "claims") {
			d.Problem(l.at, "", "login needs subject or claims: otherwise any token from the issuer would authenticate as this caller")
		}
		c.logins = append(c.logins, l)
	}
}

func (d *decoder) claims(l *callerLoginDraft) yamlfile.Field {
	return func(n ast.Node) {
		m, ok := n.(*ast.MappingNode)
		switch {
		case !ok:
			d.WrongType(n, "claims must be a mapping of names to strings")
			return
		case len(m.Values) == 0:
			d.Problem(d.At(n), "remove the field or give it a value", "claims is empty")
		case len(m.Values) > maxClaims:
			d.Problem(d.At(n), "", "claims has %d items, at most %d are allowed", len(m.Values), maxClaims)
			return
		}
		l.Claims = make(map[string]string, len(m.Values))
		for _, entry := range m.Values {
			d.claim(l, entry)
		}
	}
}

func (d *decoder) claim(l *callerLoginDraft, entry *ast.MappingValueNode) {
	name, at, ok := d.Key(entry)
	if !ok {
		return
	}
	var value yamlfile.Word
	d.Label = phrase.Shorten(name)
	switch n := entry.Value; {
	case len(name) > maxClaimName:
		d.Problem(at, "", "the name of a claim is longer than %d bytes", maxClaimName)
	case slices.Contains(checkedClaims, name):
		d.Problem(at, "", "the claim %q cannot be listed here: iss, aud and the times are always checked, and sub belongs in the field subject", name)
	case l.Claims[name] != "":
		d.Problem(at, "", "claims has %q twice", phrase.Shorten(name))
	case yamlfile.IsEmpty(n):
		d.Problem(at, "remove the field or give it a value", "the field %q is empty", phrase.Shorten(name))
	case n.Type() == ast.IntegerType, n.Type() == ast.BoolType: // a token's number or boolean never matches
		d.Problem(d.At(n), "put it in quotes", "%s must be text, not %s", d.Label, yamlfile.Kind(n))
	default:
		if d.Word(&value)(n); value.Text != "" {
			l.Claims[name] = value.Text
		}
	}
}

// checkCallerLogins reports a login that certainly overlaps another caller's or a person's. Overlaps through different
// claims cannot be detected here; [Config.CallerByToken] refuses such tokens.
func (d *decoder) checkCallerLogins(issuers []string) {
	type known struct {
		callerLoginDraft
		caller string
	}
	var before []known
	for _, c := range d.draft.callers {
		for _, l := range c.logins {
			d.checkKnownIssuer(l.issuer, issuers)
			for _, b := range before {
				if b.caller != c.name.Text && (l.covers(b.CallerLogin) || b.covers(l.CallerLogin)) {
					d.Problem(l.at, "", "one token could authenticate both the caller %q (%s) and %q", b.caller, b.at.RelativeTo(l.at), c.name.Text)
				}
			}
			before = append(before, known{l, c.name.Text})
			if person, taken := d.personOf(l); taken {
				d.Problem(l.subject.At, "", "this is the login of the person %q", person)
			}
		}
	}
}

func (d *decoder) personOf(l callerLoginDraft) (string, bool) {
	for _, p := range d.draft.people {
		for _, a := range p.logins {
			if l.Subject != "" && a.issuer.Text == l.Issuer && a.subject.Text == l.Subject {
				return p.name.Text, true
			}
		}
	}
	return "", false
}

// covers reports whether l accepts every token that other accepts.
func (l CallerLogin) covers(other CallerLogin) bool {
	if l.Issuer != other.Issuer || l.Subject != "" && l.Subject != other.Subject {
		return false
	}
	for name, want := range l.Claims {
		if other.Claims[name] != want {
			return false
		}
	}
	return true
}

// takes reports whether the login accepts a token. A claim must be the expected string, or a list that contains it.
func (l CallerLogin) takes(issuer, subject string, claims map[string]any) bool {
	if l.Issuer != issuer || l.Subject != "" && l.Subject != subject || l.Subject == "" && len(l.Claims) == 0 {
		return false
	}
	for name, want := range l.Claims {
		switch got := claims[name].(type) {
		case string:
			if got != want {
				return false
			}
		case []any:
			if !slices.Contains(got, any(want)) {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// CallerByToken finds the caller that an identity provider token authenticates. claims are the token's claims as
// encoding/json decodes them. It returns false if the token matches no caller or several.
func (c *Config) CallerByToken(issuer, subject string, claims map[string]any) (Caller, bool) {
	found := -1
	for i, caller := range c.Callers {
		if !slices.ContainsFunc(caller.Logins, func(l CallerLogin) bool { return l.takes(issuer, subject, claims) }) {
			continue
		}
		if found >= 0 {
			return Caller{}, false
		}
		found = i
	}
	if found < 0 {
		return Caller{}, false
	}
	return c.Callers[found], true
}
