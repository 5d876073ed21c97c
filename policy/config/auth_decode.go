package config

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

const (
	maxAuthParams = 64
	authMethods   = "oauth2, aws, gcp, github_app, basic or query"
)

var (
	scopeName     = regexp.MustCompile(`^[!#-\[\]-~]+$`) // RFC 6749, section 3.3
	parameterName = regexp.MustCompile(`^[A-Za-z0-9._~-]{1,64}$`)
	// oauth2Params are the fields of a token request that Countersign sets.
	oauth2Params = []string{"grant_type", "scope", "client_id", "client_secret"}
)

// Auth decodes an upstream's auth block.
func (d *Decoder) Auth(dst **Auth) yamlfile.Field {
	return func(n ast.Node) {
		a, methods := &Auth{}, 0
		method := func(decode func(ast.Node, *Auth)) yamlfile.Field {
			return func(n ast.Node) {
				methods++
				decode(n, a)
			}
		}
		d.Object(n, "auth", yamlfile.Fields{
			"oauth2":     method(d.oauth2Auth),
			"aws":        method(d.awsAuth),
			"gcp":        method(d.gcpAuth),
			"github_app": method(d.githubAppAuth),
			"basic":      method(d.basicAuth),
			"query":      method(d.queryAuth),
		})
		if _, mapping := n.(*ast.MappingNode); mapping && methods != 1 {
			d.Problem(d.At(n), "", "auth needs exactly one of %s", authMethods)
		}
		*dst = a
	}
}

func (d *Decoder) oauth2Auth(n ast.Node, a *Auth) {
	o := &OAuth2Auth{}
	var style yamlfile.Word
	d.Object(n, "oauth2", yamlfile.Fields{
		"token_url":     d.tokenURL(&o.TokenURL),
		"client_id":     d.textOrSecret(&o.ClientID, HeaderSafe),
		"client_secret": d.Secret(&o.ClientSecret, nil),
		"scopes":        d.sortedNames("scopes", &o.Scopes, scopeName, "a scope must not contain spaces or quotes; list each one separately"),
		"params":        d.textMap("params", &o.Params),
		"client_auth":   d.Choice(&style, "basic", "body"),
	}, "token_url", "client_id", "client_secret")
	for _, name := range oauth2Params {
		if _, set := o.Params[name]; set {
			d.Problem(d.At(n), "remove it", "params must not set %s, because Countersign sets it", name)
		}
	}
	o.SecretInBody = style.Text == "body"
	a.OAuth2 = o
}

func (d *Decoder) basicAuth(n ast.Node, a *Auth) {
	a.Basic = &BasicAuth{}
	d.Object(n, "basic", yamlfile.Fields{
		"username": d.textOrSecret(&a.Basic.Username, basicUsername),
		"password": d.Secret(&a.Basic.Password, nil),
	}, "username")
	if !has(n, "password") && a.Basic.Username.literal() {
		d.Problem(d.At(n), "set password, or write the username as env:NAME or file:PATH", "without a password, the username is the secret")
	}
}

func basicUsername(value string) error {
	if strings.Contains(value, ":") {
		return errors.New("has a colon, which Basic authentication does not allow in a username")
	}
	return nil
}

func (d *Decoder) queryAuth(n ast.Node, a *Auth) {
	a.Query = &QueryAuth{}
	d.Object(n, "query", yamlfile.Fields{
		"name":  d.textMatching(&a.Query.Name, parameterName, "a parameter name has 1 to 64 letters, digits and -._~"),
		"value": d.Secret(&a.Query.Value, nil),
	}, "name", "value")
}

// has reports whether n is a mapping with the field.
func has(n ast.Node, field string) bool {
	m, ok := n.(*ast.MappingNode)
	return ok && yamlfile.HasField(m, field)
}

// exactlyOne reports a problem unless the mapping n has exactly one of the fields.
func (d *Decoder) exactlyOne(n ast.Node, what string, fields ...string) {
	set := slices.DeleteFunc(slices.Clone(fields), func(field string) bool { return !has(n, field) })
	if _, mapping := n.(*ast.MappingNode); mapping && len(set) != 1 {
		d.Problem(d.At(n), "", "%s needs exactly one of: %s", what, strings.Join(fields, ", "))
	}
}

// requires reports a problem if the mapping n has the first field of a pair but not the second.
func (d *Decoder) requires(n ast.Node, pairs ...[2]string) {
	for _, pair := range pairs {
		if has(n, pair[0]) && !has(n, pair[1]) {
			d.Problem(d.At(n), "set "+pair[1]+", or remove "+pair[0], "%s needs %s", pair[0], pair[1])
		}
	}
}

// literalPrefix starts the reference of a value that is written in the configuration.
const literalPrefix = "text:"

func (s Secret) literal() bool { return strings.HasPrefix(s.ref, literalPrefix) }

// textOrSecret decodes an identifier that need not be secret, so it may be written out or referenced.
func (d *Decoder) textOrSecret(dst *Secret, check func(string) error) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		switch err := check(w.Text); {
		case w.Text == "":
		case strings.HasPrefix(w.Text, "env:"), strings.HasPrefix(w.Text, "file:"), strings.HasPrefix(w.Text, yamlfile.ExecPrefix):
			d.Secret(dst, check)(n)
		case err != nil:
			d.Problem(w.At, "", "the value %s", err)
		default:
			*dst = NewSecret(w.Text, literalPrefix+w.Text)
		}
	}
}

// plainText decodes a non-empty text.
func (d *Decoder) plainText(dst *string) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		*dst = w.Text
	}
}

// textMatching decodes a text of the given form. rule describes the form.
func (d *Decoder) textMatching(dst *string, form *regexp.Regexp, rule string) yamlfile.Field {
	return func(n ast.Node) {
		if d.plainText(dst)(n); *dst != "" && !form.MatchString(*dst) {
			d.Problem(d.At(n), "", "%s", rule)
		}
	}
}

// sortedNames decodes a set of texts of the given form.
func (d *Decoder) sortedNames(what string, dst *[]string, form *regexp.Regexp, rule string) yamlfile.Field {
	return func(n ast.Node) {
		d.CappedList(what, 500, func(item ast.Node) {
			var name string
			d.textMatching(&name, form, rule)(item)
			*dst = append(*dst, name)
		})(n)
		*dst = slices.Compact(slices.Sorted(slices.Values(*dst)))
	}
}

// textMap decodes a mapping from names to texts.
func (d *Decoder) textMap(what string, dst *map[string]string) yamlfile.Field {
	return func(n ast.Node) {
		if m, ok := n.(*ast.MappingNode); !ok || len(m.Values) == 0 || len(m.Values) > maxAuthParams {
			d.Problem(d.At(n), "", "%s must be a mapping of 1 to %d names to values", what, maxAuthParams)
			return
		}
		*dst = make(map[string]string)
		d.Mapping(n, func(name string, _ yamlfile.Pos, value ast.Node) {
			var text string
			d.plainText(&text)(value)
			(*dst)[name] = text
		})
	}
}

// serviceURL decodes the base URL of a token service.
func (d *Decoder) serviceURL(what string, dst *string) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		if d.Word(&w)(n); w.Text != "" {
			*dst = d.BaseURL(w, what)
		}
	}
}

// tokenURL decodes an OAuth 2.0 token endpoint. Unlike a base URL, it keeps a trailing slash and may have a query.
func (d *Decoder) tokenURL(dst *string) yamlfile.Field {
	return func(n ast.Node) {
		if d.plainText(dst)(n); *dst == "" {
			return
		}
		address, query, _ := strings.Cut(*dst, "?")
		if err := CheckBase(address); err != nil {
			d.Problem(d.At(n), "", "token_url %s", err)
		} else if _, err := url.ParseQuery(query); err != nil || strings.ContainsAny(query, "# ") {
			d.Problem(d.At(n), "", "token_url has an invalid query")
		}
	}
}
