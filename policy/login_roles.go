package policy

import (
	"slices"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// Roles are a person's rights beyond their own tickets.
type Roles struct{ Operator, Auditor bool }

// Oversee reports whether the roles allow seeing every ticket.
func (r Roles) Oversee() bool { return r.Operator || r.Auditor }

// And returns the union of two sets of roles.
func (r Roles) And(other Roles) Roles {
	return Roles{Operator: r.Operator || other.Operator, Auditor: r.Auditor || other.Auditor}
}

// Roles returns the roles that the configuration gives the named person.
func (c *Config) Roles(person string) Roles {
	return Roles{Operator: c.Operator(person), Auditor: c.Auditor(person)}
}

// LoginRoles grants console roles from an identity provider's claim. A person gets a role if Claim has one of the
// listed values.
type LoginRoles struct {
	Claim string
	// Scope is an extra scope to request with openid and email, or "". Some providers send groups only on request.
	Scope               string   `json:",omitempty"`
	Operators, Auditors []string `json:",omitempty"`
}

// Telling returns the values of the claim that grant a role. The result is small, however many groups the person is in.
func (r *LoginRoles) Telling(claims map[string]any) (out []string) {
	if r == nil {
		return nil
	}
	values, _ := claims[r.Claim].([]any)
	if one, is := claims[r.Claim].(string); is {
		values = []any{one}
	}
	for _, v := range values {
		text, _ := v.(string)
		if text != "" && (slices.Contains(r.Operators, text) || slices.Contains(r.Auditors, text)) && !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return out
}

// Of returns the roles that values of the claim grant.
func (r *LoginRoles) Of(values []string) Roles {
	if r == nil {
		return Roles{}
	}
	among := func(names []string) bool {
		return slices.ContainsFunc(values, func(v string) bool { return slices.Contains(names, v) })
	}
	return Roles{Operator: among(r.Operators), Auditor: among(r.Auditors)}
}

// LoginRoles returns the role mapping of an issuer, or nil if it has none.
func (c *Config) LoginRoles(issuer string) *LoginRoles {
	for _, l := range c.logins {
		if l.Issuer == issuer {
			return l.Roles
		}
	}
	return nil
}

func (d *decoder) loginRoles(dst **LoginRoles) yamlfile.Field {
	return func(n ast.Node) {
		var claim, scope yamlfile.Word
		var operators, auditors []yamlfile.Word
		d.Object(n, "roles", yamlfile.Fields{
			"claim": d.Word(&claim), "scope": d.Word(&scope),
			"operators": d.Words("operators", &operators), "auditors": d.Words("auditors", &auditors),
		}, "claim")
		if len(operators)+len(auditors) == 0 {
			d.Problem(d.At(n), "", "roles needs operators or auditors: list the claim values that grant the role")
		}
		*dst = &LoginRoles{Claim: claim.Text, Scope: scope.Text, Operators: yamlfile.Texts(operators), Auditors: yamlfile.Texts(auditors)}
	}
}
