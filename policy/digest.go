package policy

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/policy/config"
)

// A digest is the hash of a domain prefix and the JSON of a canonical struct. Canonical structs have a fixed field
// order, sorted sets, and references in place of secrets.
const (
	upstreamDomain = "countersign-upstream/v1\n"
	policyDomain   = "countersign-policy/v1\n"
)

func digest(domain string, v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // the canonical structs always encode
	}
	sum := sha256.Sum256(append([]byte(domain), text...))
	return hex.EncodeToString(sum[:])
}

type canonicalUpstream struct {
	Name, BaseURL string
	Credentials   [][2]string // header, reference
	upstreamSettings
	// Fields added later are omitted when unset, so that stored digests stay valid.
	Prefixes                        [][2]string       `json:",omitempty"` // header, prefix
	CA, Certificate, CertificateKey string            `json:",omitempty"`
	Proxy, ProxyAuthorization       string            `json:",omitempty"`
	Auth                            *canonicalAuth    `json:",omitempty"`
	Protocol                        string            `json:",omitempty"`
	SetHeaders                      map[string]string `json:",omitempty"`
}

func (u Upstream) digest() string { return u.digestWith(u.settings()) }

func (u Upstream) digestWith(settings upstreamSettings) string {
	c := canonicalUpstream{
		Name: u.Name, BaseURL: u.BaseURL.String(), upstreamSettings: settings, Auth: canonicalAuthOf(u.Auth), Protocol: u.Protocol,
		CA: u.CA.Ref(), Certificate: u.Certificate.Ref(), CertificateKey: u.CertificateKey.Ref(), ProxyAuthorization: u.ProxyAuthorization.Ref(),
		SetHeaders: u.SetHeaders,
	}
	if u.Proxy != nil {
		c.Proxy = u.Proxy.String()
	}
	c.Credentials, c.Prefixes = canonicalHeaders(u.Credentials)
	return digest(upstreamDomain, c)
}

// canonicalHeaders returns the reference and the prefix of each credential, sorted by header.
func canonicalHeaders(credentials []Credential) (values, prefixes [][2]string) {
	for _, c := range credentials {
		name := strings.ToLower(c.Header)
		values = append(values, [2]string{name, c.Value.Ref()})
		if c.Prefix != "" {
			prefixes = append(prefixes, [2]string{name, c.Prefix})
		}
	}
	for _, list := range [][][2]string{values, prefixes} {
		slices.SortFunc(list, func(a, b [2]string) int { return cmp.Compare(a[0], b[0]) })
	}
	return values, prefixes
}

type canonicalConfig struct {
	People    []canonicalPerson
	Groups    []Group
	Logins    []Login
	Operators []string
	Callers   []canonicalCaller
	Upstreams []string // digests
	Rules     []Rule   // not sorted: the order matters
	Slack     canonicalSlack
	Egress    Egress
	// Fields added later are omitted when unset, so that stored digests stay valid.
	Auditors []string `json:",omitempty"`
	Signing  []string `json:",omitempty"`

	PagerDuty []string `json:",omitempty"`
	Runs      []Run    `json:",omitempty"`
	Forms     []Form   `json:",omitempty"`
	// Outcomes has retry_on and success_when by upstream. In an upstream's digest, a change would end grants and runs.
	Outcomes map[string][]any `json:",omitempty"`
	// Stated says which times each rule with continue states, unless it states none.
	Stated    map[string][2]bool `json:",omitempty"`
	Delegates map[string]string  `json:",omitempty"`
}

// canonicalPerson omits API keys, as canonicalCaller does.
type canonicalPerson struct {
	Name, Slack, Email string
	Accounts           []string
	Logins             [][2]string // issuer, subject
	Away               *approvals.Absence
	Manager            string   `json:",omitempty"`
	Actors             []string `json:",omitempty"`
}

// canonicalCaller omits API keys, limits and the expiry of secrets. Changing them does not change the policy.
type canonicalCaller struct {
	Name                       string
	Owners, Upstreams, Origins []string
	CallbackSecrets            []string
	// Fields added later are omitted when unset, so that stored digests stay valid.
	Logins       []CallerLogin       `json:",omitempty"`
	Endpoints    []canonicalEndpoint `json:",omitempty"` // only those with non-default settings
	AlertChannel string              `json:",omitempty"`
	Requesters   string              `json:",omitempty"`
	Person       string              `json:",omitempty"`
	Callback     *approvals.Callback `json:",omitempty"`
}

// canonicalEndpoint omits an endpoint's concurrency and rate.
type canonicalEndpoint struct {
	Origin                          string
	Verify, Payload                 string          `json:",omitempty"`
	Waived, Ed25519                 bool            `json:",omitempty"`
	MessageSignature                bool            `json:",omitempty"`
	Schedule                        []time.Duration `json:",omitempty"`
	Timeout, DisableAfter           time.Duration   `json:",omitempty"` // zero: the default
	Headers, Prefixes               [][2]string     `json:",omitempty"`
	CA, Certificate, CertificateKey string          `json:",omitempty"`
}

func (e Endpoint) canonical() canonicalEndpoint {
	out := canonicalEndpoint{
		Origin: e.Origin, Verify: e.Verify, Payload: e.Payload, Waived: e.Waived, Ed25519: e.Ed25519, MessageSignature: e.MessageSignature, Schedule: e.Schedule,
		CA: e.CA.Ref(), Certificate: e.Certificate.Ref(), CertificateKey: e.CertificateKey.Ref(),
	}
	if e.Timeout != defaultAttempt {
		out.Timeout = e.Timeout
	}
	if e.DisableAfter != defaultDisable {
		out.DisableAfter = e.DisableAfter
	}
	out.Headers, out.Prefixes = canonicalHeaders(e.Headers)
	return out
}

// canonical omits endpoints that have only default settings.
func (c Caller) canonical() canonicalCaller {
	out := canonicalCaller{
		Name: c.Name, Owners: sorted(c.Owners), Upstreams: sorted(c.Upstreams), Origins: sorted(c.Origins), AlertChannel: c.AlertChannel,
		Logins: slices.Clone(c.Logins), Requesters: c.Requesters, Person: c.Person, Callback: c.DefaultCallback,
	}
	for _, s := range c.CallbackSecrets {
		out.CallbackSecrets = append(out.CallbackSecrets, s.Ref())
	}
	slices.SortFunc(out.Logins, CallerLogin.compare)
	for _, e := range c.Endpoints {
		if one := e.canonical(); !reflect.DeepEqual(one, canonicalEndpoint{Origin: e.Origin}) {
			out.Endpoints = append(out.Endpoints, one)
		}
	}
	slices.SortFunc(out.Endpoints, func(a, b canonicalEndpoint) int { return cmp.Compare(a.Origin, b.Origin) })
	return out
}

func (l CallerLogin) compare(other CallerLogin) int {
	claims := func(l CallerLogin) string {
		text, err := json.Marshal(l.Claims) // sorted by name
		if err != nil {
			panic(err) // strings always encode
		}
		return string(text)
	}
	return cmp.Or(cmp.Compare(l.Issuer, other.Issuer), cmp.Compare(l.Subject, other.Subject), cmp.Compare(claims(l), claims(other)))
}

type canonicalSlack struct {
	BotToken       string
	SigningSecrets []string
	APIURL         string
	TeamIDs        []string
	AppID, Channel string
	// Fields added later are omitted when unset, so that stored digests stay valid.
	EnterpriseIDs         []string `json:",omitempty"`
	FallbackChannel       string   `json:",omitempty"`
	AppToken, ClientID    string   `json:",omitempty"`
	ClientSecret, Refresh string   `json:",omitempty"`
	EmailDomains          []string `json:",omitempty"` // empty unless match_email is set
	AllowExternal         bool     `json:",omitempty"`
	TellRequesters        string   `json:",omitempty"`
	ResponseHosts         []string `json:",omitempty"`
	Proxy                 string   `json:",omitempty"`
	ProxyAuthorization    string   `json:",omitempty"`
	AlertChannel          string   `json:",omitempty"`
}

// canonical omits the mode, which follows from the presence of an app token.
func canonicalSlackOf(s Slack) canonicalSlack {
	out := canonicalSlack{
		BotToken: s.BotToken.Ref(), SigningSecrets: refs(s.SigningSecrets), APIURL: s.APIURL,
		TeamIDs: sorted(s.TeamIDs), AppID: s.AppID, Channel: s.Channel, EnterpriseIDs: sorted(s.EnterpriseIDs),
		FallbackChannel: s.FallbackChannel, AppToken: s.AppToken.Ref(), ClientID: s.ClientID, ClientSecret: s.ClientSecret.Ref(),
		Refresh: s.RefreshToken.Ref(), EmailDomains: sorted(s.EmailDomains), AllowExternal: s.AllowExternal,
		TellRequesters: s.TellRequesters, ResponseHosts: sorted(s.ResponseHosts), ProxyAuthorization: s.ProxyAuthorization.Ref(),
		AlertChannel: s.AlertChannel,
	}
	if s.Proxy != nil {
		out.Proxy = s.Proxy.String()
	}
	if out.TellRequesters == config.TellOutcomes {
		out.TellRequesters = ""
	}
	return out
}

func (c *Config) digest() string {
	out := canonicalConfig{
		People: c.canonicalPeople(), Rules: c.Rules, Egress: c.Egress, Logins: slices.Clone(c.logins), Operators: sorted(c.Operators),
		Slack: canonicalSlackOf(c.Slack), Auditors: sorted(c.Auditors), Signing: refs(c.Signing.Keys), PagerDuty: canonicalPagerDuty(c.PagerDuty),
		Runs: c.Runs, Forms: c.Forms, Outcomes: make(map[string][]any), Stated: make(map[string][2]bool),
		Delegates: c.Delegates,
	}
	for _, r := range c.Rules {
		if stated := [2]bool{!r.yieldsExpiresIn, !r.yieldsExecuteWithin}; r.Continue && stated != [2]bool{} {
			out.Stated[r.Name] = stated
		}
	}
	slices.SortFunc(out.Logins, func(a, b Login) int { return cmp.Compare(a.Issuer, b.Issuer) })
	for _, g := range c.Groups {
		g.Members = sorted(g.Members)
		out.Groups = append(out.Groups, g)
	}
	slices.SortFunc(out.Groups, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	for _, caller := range c.Callers {
		out.Callers = append(out.Callers, caller.canonical())
	}
	slices.SortFunc(out.Callers, func(a, b canonicalCaller) int { return cmp.Compare(a.Name, b.Name) })
	for _, u := range c.Upstreams {
		out.Upstreams = append(out.Upstreams, u.Digest)
		if len(u.RetryOn) > 0 || u.SuccessWhen != "" {
			out.Outcomes[u.Name] = []any{u.RetryOn, u.SuccessWhen}
		}
		if u.RetryThrottled {
			out.Outcomes[u.Name] = append(out.Outcomes[u.Name], throttled)
		}
	}
	slices.Sort(out.Upstreams)
	return digest(policyDomain, out)
}

func (c *Config) canonicalPeople() []canonicalPerson {
	logins := make(map[int][][2]string)
	for a, i := range c.byAccount {
		logins[i] = append(logins[i], [2]string{a.issuer, a.subject})
	}
	var out []canonicalPerson
	for i, p := range c.People {
		one := canonicalPerson{Name: p.Name, Slack: p.Slack, Email: p.Email, Accounts: sorted(p.Accounts), Logins: logins[i], Manager: p.Manager, Actors: sorted(p.Actors)}
		if absent, ok := c.directory.Away[p.Name]; ok {
			one.Away = &absent
		}
		slices.SortFunc(one.Logins, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
		out = append(out, one)
	}
	slices.SortFunc(out, func(a, b canonicalPerson) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func sorted(set []string) []string {
	out := slices.Clone(set)
	slices.Sort(out)
	return out
}

func refs(secrets []Secret) []string {
	var out []string
	for _, s := range secrets {
		out = append(out, s.Ref())
	}
	return out
}

// canonicalAuth is an Auth in a digest. Secrets encode as ***, so their references are listed separately.
type canonicalAuth struct {
	Settings   *Auth
	References map[string]string
}

func canonicalAuthOf(a *Auth) *canonicalAuth {
	if a == nil {
		return nil
	}
	out := &canonicalAuth{Settings: a, References: make(map[string]string)}
	for name, s := range config.AuthSecrets(a) {
		if s.Ref() != "" {
			out.References[name] = s.Ref()
		}
	}
	return out
}
