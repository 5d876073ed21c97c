package policy

import (
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/policy/yamlfile"
)

// namesKeyHeader tells the name of a header from a boolean, also from a mistyped one.
var namesKeyHeader = regexp.MustCompile(`(?i)[-_]|(key|id|token)$`)

// idempotent decodes a boolean, or the header in which the upstream reads idempotency keys.
func (d *decoder) idempotent(u *Upstream) yamlfile.Field {
	return func(n ast.Node) {
		text, isText := n.(*ast.StringNode)
		if !isText || !namesKeyHeader.MatchString(text.Value) {
			d.Boolean(&u.Idempotent)(n)
			return
		}
		u.Idempotent = true
		lower := strings.ToLower(text.Value)
		describesRequest := callcheck.Forbidden(lower) || strings.HasPrefix(callcheck.Normalize(lower), "content-")
		switch {
		case !headerName.MatchString(lower), callersHeader(lower) != nil, describesRequest:
			d.Problem(d.At(n), "write true, or a header such as PayPal-Request-Id", "idempotent names no header that can carry an idempotency key")
		case !strings.EqualFold(lower, approvals.DefaultKeyHeader):
			u.KeyHeader = textproto.CanonicalMIMEHeaderKey(lower)
		}
	}
}

// finishKeyHeader lets callers send their own key in the header that idempotent names.
func (d *decoder) finishKeyHeader(u *upstreamDraft) {
	if u.KeyHeader == "" {
		return
	}
	lower := strings.ToLower(u.KeyHeader)
	_, fixed := u.SetHeaders[u.KeyHeader]
	if fixed || slices.ContainsFunc(u.Credentials, func(c Credential) bool { return c.Header == u.KeyHeader }) {
		d.Problem(u.at, "remove it from set_headers and credentials", "idempotent names the header %q, so each call needs its own value there", lower)
	}
	if !slices.Contains(u.RequestHeaders, lower) {
		u.RequestHeaders = append(slices.Clone(u.RequestHeaders), lower)
	}
}
