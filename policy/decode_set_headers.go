package policy

import (
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/policy/config"
	"countersign/policy/yamlfile"
)

const (
	maxSetHeaders = 16
	// minSecret is the length below which a credential is likely to appear in responses by chance.
	minSecret = 8
)

// setHeaders decodes the fixed headers of an upstream. Its messages never repeat a value, which may be a misplaced
// credential.
func (d *decoder) setHeaders(dst *map[string]string) yamlfile.Field {
	return func(n ast.Node) {
		if m, ok := n.(*ast.MappingNode); !ok || len(m.Values) > maxSetHeaders {
			d.Problem(d.At(n), "", "set_headers must be a mapping of at most %d header names to values", maxSetHeaders)
			return
		}
		*dst = make(map[string]string)
		d.Mapping(n, func(name string, at yamlfile.Pos, node ast.Node) {
			lower, canonical := strings.ToLower(name), textproto.CanonicalMIMEHeaderKey(name)
			value, ok := d.TextOf(node)
			switch {
			case !ok:
			case !headerName.MatchString(name):
				d.Problem(at, "", "this is not a valid header name")
			case lower == "authorization" || lower == "cookie":
				d.Problem(at, "use credentials", "the header %q is a secret, and must not be written in the configuration", lower)
			case !settable(lower):
				d.Problem(at, "", "the header %q cannot be set", lower)
			case (*dst)[canonical] != "":
				d.Problem(at, "", "the header %q is set twice", lower)
			case strings.HasPrefix(value, "env:") || strings.HasPrefix(value, "file:") || strings.HasPrefix(value, yamlfile.ExecPrefix):
				d.Problem(d.At(node), "write the value itself, or use credentials for a secret", "set_headers does not resolve references")
			case value == "" || config.HeaderSafe(value) != nil:
				d.Problem(d.At(node), "", "the value of %q must be printable ASCII, without spaces around it", lower)
			default:
				(*dst)[canonical] = value
			}
		})
	}
}

// settable reports whether set_headers may have a header. It may not frame the request, change its method or target, or
// give all calls one idempotency key. Nor may it describe the body: the upstream would read another body than the rules do.
func settable(lower string) bool {
	if lower == "user-agent" || strings.HasPrefix(lower, "x-forwarded-") {
		return true
	}
	return callersHeader(lower) == nil && !approvals.IsKeyHeader(lower, "") && !strings.HasPrefix(callcheck.Normalize(lower), "content-")
}

// finishSetHeaders stops forwarding the caller's values of the fixed headers, so that rules and approvers never see a
// value that is not sent.
func (d *decoder) finishSetHeaders(u *upstreamDraft) {
	for name := range u.SetHeaders {
		lower := strings.ToLower(name)
		u.RequestHeaders = slices.DeleteFunc(slices.Clone(u.RequestHeaders), func(listed string) bool { return listed == lower })
		u.IgnoreHeaders = sorted(append(slices.Clone(u.IgnoreHeaders), lower))
	}
	for _, c := range u.Credentials {
		if u.SetHeaders[c.Header] != "" {
			d.Problem(u.at, "remove one of them", "set_headers and credentials both set the header %q", strings.ToLower(c.Header))
		}
		if value := c.Value.Reveal(); !d.NoSecrets && value != "" && tooCommon(value) {
			d.Warn(u.at, "if it is not a secret, move it to set_headers",
				"the credential for the header %q is too short or too common to scrub: ordinary text in responses may become [redacted]", strings.ToLower(c.Header))
		}
	}
}

// commonText matches dates, versions, numbers, single words and media types.
var commonText = regexp.MustCompile(`^(\d{4}-\d\d-\d\d([.-][a-z]+)?|v?[\d.]{1,12}|[A-Za-z][a-z]{0,11}|(application|text)/\S+)$`)

// tooCommon reports whether a credential is likely to appear in a response that does not leak it. The text after a
// scheme such as Bearer is scrubbed by itself.
func tooCommon(value string) bool {
	if _, token, found := strings.Cut(value, " "); found {
		value = token
	}
	return len(value) < minSecret || commonText.MatchString(value)
}
