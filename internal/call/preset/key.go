package preset

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
)

// The places where a client may put its key, as the configuration names them.
const (
	Bearer       = "bearer"
	Token        = "token"
	Basic        = "basic"
	APIKey       = "x-api-key"
	PrivateToken = "private-token"
	SigV4        = "sigv4"
	AnyScheme    = "authorization"
)

const authorization = "Authorization"

// keySource reads a key from one header.
type keySource struct {
	header string
	// usage tells a client how to send the key.
	usage string
	// parse returns the key in the header's value, or "".
	parse func(value string) string
}

var keySources = map[string]keySource{
	Bearer:       {authorization, "Authorization: Bearer …", func(v string) string { return afterScheme(v, "Bearer") }},
	Token:        {authorization, "Authorization: token …", func(v string) string { return afterScheme(v, "token") }},
	Basic:        {authorization, "the password of Basic authentication", basicKey},
	APIKey:       {"X-Api-Key", "X-Api-Key", strings.TrimSpace},
	PrivateToken: {"Private-Token", "PRIVATE-TOKEN", strings.TrimSpace},
	SigV4:        {authorization, "the access key id of a SigV4 Authorization header", func(v string) string { return sigV4Credential(v)[0] }},
	AnyScheme:    {authorization, "Authorization, with any scheme or none", anySchemeKey},
}

// sourceNamed returns one of [KeySources]. Any other name is a header whose whole value is the key.
func sourceNamed(name string) keySource {
	if source, known := keySources[name]; known {
		return source
	}
	header := http.CanonicalHeaderKey(name)
	return keySource{header, header, strings.TrimSpace}
}

// KeySources lists the places for a key that have a name. A source may also be the name of any other header.
func KeySources() []string {
	return []string{Bearer, Token, Basic, APIKey, PrivateToken, SigV4, AnyScheme}
}

// Key returns the key of a request. It returns "" if the sources hold no key, or two different ones.
func Key(h http.Header, sources []string) string {
	var found string
	for _, name := range sources {
		source := sourceNamed(name)
		for _, value := range h.Values(source.header) {
			key := source.parse(value)
			if key != "" && found != "" && key != found {
				return ""
			}
			found = cmp.Or(found, key)
		}
	}
	return found
}

// KeyHeaders returns the headers that the sources read.
func KeyHeaders(sources []string) []string {
	var out []string
	for _, name := range sources {
		if header := sourceNamed(name).header; !slices.Contains(out, header) {
			out = append(out, header)
		}
	}
	return out
}

// KeyUsage tells a client where to put its key.
func KeyUsage(sources []string) string {
	var out []string
	for _, name := range sources {
		out = append(out, sourceNamed(name).usage)
	}
	return strings.Join(out, " or ")
}

func afterScheme(value, scheme string) string {
	got, rest, _ := strings.Cut(value, " ")
	if !strings.EqualFold(got, scheme) {
		return ""
	}
	return strings.TrimSpace(rest)
}

// anySchemeKey reads "KEY", "Scheme KEY" and PagerDuty's "Token token=KEY".
func anySchemeKey(value string) string {
	scheme, rest, found := strings.Cut(strings.TrimSpace(value), " ")
	switch {
	case !found:
		return scheme
	case strings.EqualFold(scheme, "Basic"):
		return basicKey(value)
	}
	return strings.Trim(strings.TrimPrefix(strings.TrimSpace(rest), "token="), `"`)
}

// Challenges returns the values of WWW-Authenticate, given Countersign's challenge for a bearer token. They have the order
// of the sources, because clients such as crane use only the first.
func Challenges(sources []string, bearer string) (out []string) {
	const basic = `Basic realm="countersign"`
	for _, name := range sources {
		if (name == Basic || name == AnyScheme) && !slices.Contains(out, basic) {
			out = append(out, basic)
		}
		if (name == Bearer || name == AnyScheme) && !slices.Contains(out, bearer) {
			out = append(out, bearer)
		}
	}
	if len(out) == 0 {
		return []string{bearer} // a 401 needs one
	}
	return out
}

// basicKey returns the password. Without one it returns the user name, as in `curl -u KEY:`.
func basicKey(value string) string {
	decoded, err := base64.StdEncoding.DecodeString(afterScheme(value, "Basic"))
	if err != nil {
		return ""
	}
	user, password, _ := strings.Cut(string(decoded), ":")
	if password == "" || password == "x-oauth-basic" { //nolint:gosec // GitHub's placeholder
		return user
	}
	return password
}

// sigV4Credential splits "Credential=id/date/region/service/aws4_request". The result has at least one element.
func sigV4Credential(value string) []string {
	return strings.Split(sigV4Field(value, "Credential"), "/")
}

// SignedHeaders returns the headers that the client's SigV4 signature covers, in lower case.
func SignedHeaders(h http.Header) []string {
	return strings.FieldsFunc(strings.ToLower(sigV4Field(h.Get(authorization), "SignedHeaders")), func(r rune) bool { return r == ';' })
}

func sigV4Field(value, name string) string {
	fields := cmp.Or(afterScheme(value, "AWS4-HMAC-SHA256"), afterScheme(value, "AWS4-ECDSA-P256-SHA256"))
	for field := range strings.SplitSeq(fields, ",") {
		if text, ok := strings.CutPrefix(strings.TrimSpace(field), name+"="); ok {
			return text
		}
	}
	return ""
}

// IsS3 reports whether a SigV4 signing name is that of S3 or one of its variants.
func IsS3(service string) bool {
	return service == "s3" || service == "s3express" || strings.HasPrefix(service, "s3-")
}

// KeySurvivesRedirect returns the header with the client's key, if clients keep that header when they follow a redirect
// to another host. They remove only Authorization. It returns "" otherwise.
func KeySurvivesRedirect(h http.Header, sources []string) string {
	for _, header := range KeyHeaders(sources) {
		if header != authorization && h.Get(header) != "" {
			return header
		}
	}
	return ""
}
