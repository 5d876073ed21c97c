package policy

import (
	"cmp"
	"errors"
	"net/textproto"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const (
	defaultTimeout  = 30 * time.Second
	maxTimeout      = 15 * time.Minute
	defaultIdle     = 5 * time.Minute
	maxIdle         = time.Hour
	defaultHold     = 45 * time.Second
	maxHold         = 15 * time.Minute
	defaultResponse = 1 << 20
	maxResponse     = 8 << 20
	maxCredentials  = 8
	maxPrefix       = 64
	maxCache        = time.Hour
	maxHeaderNames  = 64
)

var (
	defaultRequestHeaders = []string{
		"accept", "accept-language", "content-type", "idempotency-key", "if-match", "if-none-match", "prefer", "x-request-id",
	}
	defaultResponseHeaders = []string{
		"content-location", "content-type", "etag", "last-modified", "link", "location", "retry-after", "x-request-id",
	}
	// digestResponseHeaders stands for the default in an upstream's digest. It is the default of the first release,
	// and must not change: waiting tickets are bound to it.
	digestResponseHeaders = []string{"content-type", "etag", "last-modified", "location", "retry-after", "x-request-id"}

	// framing headers control the transport. Neither callers nor credentials may set them.
	framing = []string{
		"connection", "content-length", "expect", "host", "http2-settings", "keep-alive", "te", "trailer",
		"transfer-encoding", "upgrade",
	}
	// reserved headers identify the client, or can make a server act on a different call than the approved one. A
	// credential may set them, but a caller may not.
	reserved = []string{
		"accept-encoding", "authorization", "cookie", "forwarded", "user-agent", "via", "x-http-method",
		"x-http-method-override", "x-method-override", "x-original-url", "x-real-ip", "x-rewrite-url",
	}
	headerName = regexp.MustCompile("^[!#$%&'*+.^_`|~0-9A-Za-z-]{1,128}$")
)

func (d *decoder) upstream(n ast.Node) {
	u := upstreamDraft{at: d.At(n)}
	u.Hold, u.MaxResponseBytes = defaultHold, defaultResponse
	var methods []yamlfile.Word
	var tools mcpDraft
	var protocol, late yamlfile.Word
	var retryAt yamlfile.Pos
	d.Object(n, "an upstream", yamlfile.Fields{
		"name":                d.name(&u.name),
		"base_url":            d.Word(&u.base),
		"protocol":            d.Choice(&protocol, "http", ProtocolMCP),
		"credentials":         d.credentials("credentials", &u.Credentials, nil),
		"set_headers":         d.setHeaders(&u.SetHeaders),
		"auth":                d.Auth(&u.Auth),
		"methods":             d.Words("methods", &methods),
		"timeout":             d.Duration(&u.Timeout, 100*time.Millisecond, maxTimeout),
		"idle_timeout":        d.Duration(&u.IdleTimeout, 100*time.Millisecond, maxIdle),
		"hold":                d.Duration(&u.Hold, 0, maxHold),
		"late_approval":       d.Choice(&late, LateSend, LateOnRepeat),
		"mcp":                 d.mcp(&tools),
		"idempotent":          d.idempotent(&u.Upstream),
		"retry_on":            d.WithPos(&retryAt, d.List("retry_on", d.retryEntry(&u.Upstream))),
		"receipt":             d.Boolean(&u.Receipt),
		"max_body":            d.Size(&u.MaxBody, 1<<10, 16<<20),
		"max_response":        d.Size(&u.MaxResponseBytes, 1, maxResponse),
		"success":             d.List("success", d.status(&u.Success)),
		"success_when":        d.successWhen(&u.SuccessWhen),
		"request_headers":     d.headerNames("request_headers", &u.RequestHeaders, callersHeader),
		"response_headers":    d.headerNames("response_headers", &u.ResponseHeaders, nil),
		"preset":              d.OneOf(&u.preset.name, preset.Names()),
		"hosts":               d.Words("hosts", &u.preset.hosts),
		"key_from":            d.keyFrom(&u.KeyFrom),
		"error_format":        d.OneOf(&u.preset.format, preset.ErrorFormats()),
		"ignore_headers":      d.headerNames("ignore_headers", &u.IgnoreHeaders, nil),
		"paths":               d.options("paths", &u.Paths, callcheck.PathOptionNames()),
		"concurrency":         d.Number(&u.Concurrency, new(yamlfile.Pos), 1, maxUpstreamConcurrency),
		"rate":                d.rate(&u.Rate),
		"breaker":             d.breaker(&u.Breaker),
		"ca":                  d.Secret(&u.CA, config.Authorities),
		"certificate":         d.certificate(&u.Certificate, &u.CertificateKey),
		"proxy":               d.Proxy(&u.Proxy),
		"proxy_authorization": d.WithPos(&u.proxyAuthAt, d.Secret(&u.ProxyAuthorization, config.HeaderSafe)),
	}, "name", "base_url")
	d.NeedProxy(n, u.proxyAuthAt, "set proxy")
	u.Methods, u.LateApproval = d.methods(methods), late.Text
	hasResponseDefaults := u.ResponseHeaders == nil || slices.Contains(u.ResponseHeaders, presetEntry)
	d.applyPreset(n, &u)
	query := d.cutQuery(&u, protocol)
	requestHeadersOmitted := u.RequestHeaders == nil
	d.finishUpstream(&u)
	d.checkRetryOn(u.Upstream, retryAt)
	d.applyProtocol(n, &u, protocol, query)
	d.finishSetHeaders(&u)
	d.finishKeyHeader(&u)
	d.finishAuth(&u)
	d.finishMCP(&u, tools)
	if u.Preset == "" && u.Protocol != ProtocolMCP {
		u.applyGeneric(requestHeadersOmitted)
	}
	if hasResponseDefaults && u.Protocol != ProtocolMCP && preset.Unknown(u.Preset) {
		u.digestSettings = new(u.settings())
		u.ResponseHeaders = append(u.ResponseHeaders, callcheck.AllHeaders)
	}
	d.draft.upstreams = append(d.draft.upstreams, u)
}

func (d *decoder) finishUpstream(u *upstreamDraft) {
	u.Name = u.name.Text
	u.Timeout, u.IdleTimeout = cmp.Or(u.Timeout, defaultTimeout), cmp.Or(u.IdleTimeout, u.Timeout, defaultIdle)
	if u.base.Text != "" {
		if text := d.BaseURL(u.base, "base_url"); text != "" {
			u.BaseURL, _ = url.Parse(text) // it has just been parsed
		}
	}
	if len(u.Methods) == 0 {
		u.Methods = Methods()
	}
	if len(u.Success) == 0 {
		u.Success = []StatusRange{{From: 200, To: 299}}
	}
	if u.RequestHeaders == nil {
		u.RequestHeaders = slices.Clone(defaultRequestHeaders)
	}
	if u.ResponseHeaders == nil {
		u.ResponseHeaders, u.responseHeadersOmitted = slices.Clone(defaultResponseHeaders), true
	}
	u.RequestHeaders = u.withoutCredentials(u.RequestHeaders)
}

func (u *Upstream) withoutCredentials(headers []string) []string {
	for _, c := range u.Credentials {
		headers = slices.DeleteFunc(headers, func(name string) bool { return strings.EqualFold(name, c.Header) })
	}
	return headers
}

// methods checks method names, written in any case, and returns the valid ones in upper case.
func (d *decoder) methods(words []yamlfile.Word) []string {
	var out []string
	for _, w := range words {
		method, ok := yamlfile.CanonicalWord(w.Text, Methods())
		switch {
		case !ok:
			d.Problem(w.At, phrase.DidYouMean(w.Text, Methods()), "unknown method %q", phrase.Shorten(w.Text))
		case !slices.Contains(out, method):
			out = append(out, method)
		}
	}
	return out
}

// credentials decodes one credential or a list. check, which may be nil, validates a lower-case header name.
func (d *decoder) credentials(what string, dst *[]Credential, check func(string) error) yamlfile.Field {
	one := func(n ast.Node) {
		var c Credential
		var header yamlfile.Word
		var cacheAt yamlfile.Pos
		var env []yamlfile.Word
		d.Object(n, "a credential", yamlfile.Fields{
			"header": d.Word(&header),
			"prefix": d.prefixOf(&c),
			"value":  d.SecretOrProgram(&c.Value, config.HeaderSafe),
			"cache":  d.WithPos(&cacheAt, d.Duration(&c.Cache, time.Second, maxCache)),
			"env":    d.Words("env", &env),
		}, "header", "value")
		if _, program := c.Value.Exec(); program {
			d.PassEnv(&c.Value, env)
		} else if !c.Value.IsZero() {
			if cacheAt.Src != nil {
				d.Problem(cacheAt, "", "cache applies only to exec: values")
			}
			if len(env) > 0 {
				d.Problem(env[0].At, "", "env applies only to exec: values")
			}
		}
		if header.Text == "" || !d.credentialHeader(header, *dst, check) {
			return
		}
		c.Header = textproto.CanonicalMIMEHeaderKey(header.Text)
		*dst = append(*dst, c)
	}
	return func(n ast.Node) {
		if _, many := n.(*ast.SequenceNode); !many {
			one(n)
			return
		}
		d.List(what, one)(n)
		if len(*dst) > maxCredentials {
			d.Problem(d.At(n), "", "at most %d %s are allowed", maxCredentials, what)
		}
	}
}

// authScheme matches a prefix that is a word, such as Bearer, with no separator at its end.
var authScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]*[A-Za-z0-9]$`)

// prefixOf decodes the text sent before a credential's value, including any trailing space.
func (d *decoder) prefixOf(c *Credential) yamlfile.Field {
	return func(n ast.Node) {
		text, ok := d.TextOf(n)
		switch {
		case !ok:
		case text == "" || len(text) > maxPrefix || config.HeaderSafe(strings.TrimSuffix(text, " ")) != nil:
			d.Problem(d.At(n), `write "Bearer "`, "prefix must be 1 to %d characters that are allowed in a header, with at most one space, at the end", maxPrefix)
		default:
			c.Prefix = text
			if authScheme.MatchString(text) {
				d.Warn(d.At(n), `end it with a space, in quotes: "Bearer "`, "the prefix is joined to the value without a space")
			}
		}
	}
}

// credentialHeader validates a header name. It does not repeat a malformed one, which may be the credential itself.
func (d *decoder) credentialHeader(w yamlfile.Word, before []Credential, check func(string) error) bool {
	lower := strings.ToLower(w.Text)
	if check == nil {
		check = func(string) error { return nil }
	}
	switch err := check(lower); {
	case !headerName.MatchString(w.Text):
		d.Problem(w.At, "", "the header is not a valid header name")
	case slices.Contains(framing, lower) || strings.HasPrefix(lower, "proxy-") || strings.HasPrefix(lower, "countersign-"):
		d.Problem(w.At, "", "the header %q cannot be a credential", lower)
	case slices.ContainsFunc(before, func(c Credential) bool { return strings.EqualFold(c.Header, w.Text) }):
		d.Problem(w.At, "", "the header %q has a credential already", lower)
	case err != nil:
		d.Problem(w.At, "", "the header %q %s", lower, err)
	default:
		return true
	}
	return false
}

// headerNames decodes a list of header names, in lower case. Check may be nil; its error
// says what is wrong with a name that is well formed.
func (d *decoder) headerNames(what string, dst *[]string, check func(string) error) yamlfile.Field {
	return func(n ast.Node) {
		if seq, ok := n.(*ast.SequenceNode); ok && len(seq.Values) == 0 {
			*dst = []string{} // no headers, instead of the defaults
			return
		}
		var words []yamlfile.Word
		d.Words(what, &words)(n)
		for _, w := range words {
			if !headerName.MatchString(w.Text) {
				d.Problem(w.At, "", "this is not a valid header name")
				continue
			}
			lower := strings.ToLower(w.Text)
			if check != nil {
				if err := check(lower); err != nil {
					d.Problem(w.At, "", "the header %q %s", lower, err)
					continue
				}
			}
			*dst = append(*dst, lower)
		}
		if len(*dst) > maxHeaderNames {
			d.Problem(d.At(n), "", "%s has %d items, at most %d are allowed", what, len(*dst), maxHeaderNames)
		}
	}
}

func callersHeader(lower string) error {
	forged := slices.ContainsFunc([]string{"proxy-", "countersign-", "x-forwarded", "sec-"}, func(prefix string) bool {
		return strings.HasPrefix(lower, prefix)
	})
	if forged || slices.Contains(framing, lower) || slices.Contains(reserved, lower) {
		return errors.New("cannot be set by a caller")
	}
	return nil
}

var statusClass = regexp.MustCompile(`^[1-5]xx$`)

// status decodes 404, "200-204" or 2xx.
func (d *decoder) status(dst *[]StatusRange) yamlfile.Field {
	return func(n ast.Node) {
		scalar, ok := n.(ast.ScalarNode)
		if !ok {
			d.WrongType(n, "a status must be 404, 200-204 or 2xx")
			return
		}
		r, ok := parseStatus(scalar.GetToken().Value)
		if !ok {
			d.Problem(d.At(n), "", "a status must be 404, 200-204 or 2xx")
			return
		}
		*dst = append(*dst, r)
	}
}

func parseStatus(text string) (StatusRange, bool) {
	if statusClass.MatchString(text) {
		first := int(text[0]-'0') * 100
		return StatusRange{From: first, To: first + 99}, true
	}
	low, high, ranged := strings.Cut(text, "-")
	if !ranged {
		high = low
	}
	from, err := strconv.Atoi(low)
	to, err2 := strconv.Atoi(high)
	ok := err == nil && err2 == nil && from >= 100 && to <= 599 && from <= to
	return StatusRange{From: from, To: to}, ok
}

// finishAuth applies the defaults and checks that depend on the upstream's other fields.
func (d *decoder) finishAuth(u *upstreamDraft) {
	if u.Auth == nil {
		return
	}
	if app := u.Auth.GitHubApp; app != nil && app.APIURL == "" && u.BaseURL != nil {
		app.APIURL = config.GithubAPI(u.BaseURL)
	}
	if u.Auth.Query == nil && slices.ContainsFunc(u.Credentials, func(c Credential) bool { return c.Header == "Authorization" }) {
		d.Problem(u.at, "remove one of them", "auth and credentials both set the Authorization header")
	}
}
