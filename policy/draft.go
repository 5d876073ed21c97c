package policy

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

// draft is the configuration as written. It keeps positions for the checks that run after all files are read.
type draft struct {
	revision  string
	callers   []callerDraft
	people    []personDraft
	groups    []groupDraft
	upstreams []upstreamDraft
	rules     []ruleDraft
	runs      []runDraft
	forms     []formDraft
	logins    []loginDraft
	operators []yamlfile.Word // people and groups
	auditors  []yamlfile.Word // people and groups
	delegates []delegateDraft
	compiled  map[string]*cel.Condition // by text
}

type callerDraft struct {
	at         yamlfile.Pos
	name       yamlfile.Word
	keys       []keyDraft
	logins     []callerLoginDraft
	limits     Limits
	owners     []yamlfile.Word
	upstreams  []yamlfile.Word
	endpoints  []endpointDraft
	secrets    []CallbackSecret
	alert      yamlfile.Word
	findings   bool
	callback   *defaultCallbackDraft
	requesters yamlfile.Word
	person     yamlfile.Word
	// keyless is set if the caller has neither a key nor a login.
	keyless bool
}

type personDraft struct {
	at   yamlfile.Pos
	name yamlfile.Word
	// The first of slack and of email is the primary account.
	slack   []yamlfile.Word
	email   []yamlfile.Word
	keys    []keyDraft
	logins  []accountDraft
	actors  []accountDraft
	away    *awayDraft
	manager yamlfile.Word
}

// accountDraft is a person's account at an identity provider.
type accountDraft struct {
	at              yamlfile.Pos
	issuer, subject yamlfile.Word
}

type awayDraft struct {
	from, until time.Time
	delegate    yamlfile.Word
}

type loginDraft struct {
	Login
	issuer yamlfile.Word
}

type groupDraft struct {
	at      yamlfile.Pos
	name    yamlfile.Word
	members []yamlfile.Word
	live    yamlfile.Word // the id of a Slack user group
	hours   *Hours

	enroll   bool
	manager  yamlfile.Word
	schedule yamlfile.Word // the id of a PagerDuty schedule
}

type upstreamDraft struct {
	Upstream
	at   yamlfile.Pos
	name yamlfile.Word
	base yamlfile.Word
	// proxyAuthAt is the position of proxy_authorization, or zero.
	proxyAuthAt yamlfile.Pos
	preset      presetDraft
}

type ruleDraft struct {
	Rule
	at       yamlfile.Pos
	name     yamlfile.Word
	upstream yamlfile.Word
	path     yamlfile.Word
	methods  []yamlfile.Word
	callers  []yamlfile.Word
	action   yamlfile.Word
	stages   []stageDraft
	glass    []yamlfile.Word
	glassAt  yamlfile.Pos // zero when the rule has no break_glass
	// Zero when the rule does not have the field.
	successAt, keyAt, sensitiveAt, toolAt, readsAt, reportAt, uniqueAt yamlfile.Pos
	operations                                                         []yamlfile.Word
	// broken is set once the rule has a problem, to suppress follow-on problems.
	broken          bool
	route           urlpath.Template
	when            whenDraft
	justificationAt yamlfile.Pos
	continueAt      yamlfile.Pos
	// redact and pins are the entries of redact, and of same and at_most, as they are written.
	redact, pins []yamlfile.Word
	// doubts are the likely mistakes in match; see checkDoubts.
	doubts Problems
}

type stageDraft struct {
	at       yamlfile.Pos
	name     yamlfile.Word
	need     []setDraft
	denials  int
	denialAt yamlfile.Pos
	comment  approvals.CommentRule
	remind   remindDraft
	tiers    []tierDraft
	channel  yamlfile.Word
	fallback yamlfile.Word
	direct   bool
	email    bool
}

type remindDraft struct {
	at      yamlfile.Pos
	every   time.Duration
	backoff int
	most    time.Duration
	mostAt  yamlfile.Pos
}

type setDraft struct {
	at          yamlfile.Pos
	from        []yamlfile.Word
	approvals   int
	approvalsAt yamlfile.Pos
}

type tierDraft struct {
	at       yamlfile.Pos
	after    time.Duration
	afterAt  yamlfile.Pos
	to       []yamlfile.Word
	need     []setDraft
	mode     approvals.Mode
	offHours bool
}

// asked lists the people and groups that a tier names.
func (t tierDraft) asked() []yamlfile.Word {
	out := slices.Clone(t.to)
	for _, set := range t.need {
		out = append(out, set.from...)
	}
	return out
}

// top decodes the sections of one document. Fields that begin with x- only hold anchors.
func (d *decoder) top(n ast.Node) {
	m, ok := n.(*ast.MappingNode)
	if ok {
		m.Values = slices.DeleteFunc(m.Values, func(e *ast.MappingValueNode) bool { return strings.HasPrefix(e.Key.GetToken().Value, "x-") })
	}
	if d.placeholders != nil {
		d.placeholders.substitute(n, "")
	}
	d.Object(n, "the configuration", yamlfile.Fields{
		"revision":   d.once("revision", d.revision),
		"server":     d.once("server", d.Server),
		"database":   d.once("database", d.Database),
		"encryption": d.once("encryption", d.Encryption),
		"audit":      d.once("audit", d.Audit),
		"operations": d.once("operations", d.Operations),
		"signing":    d.once("signing", d.Signing),
		"slack":      d.once("slack", d.Slack),
		"pagerduty":  d.once("pagerduty", d.PagerDuty),
		"smtp":       d.once("smtp", d.SMTP),
		"egress":     d.once("egress", d.Egress),
		"callers":    d.List("callers", d.caller),
		"people":     d.List("people", d.person),
		"delegates":  d.delegates,
		"groups":     d.List("groups", d.group),
		"upstreams":  d.List("upstreams", d.upstream),
		"rules":      d.List("rules", d.rule),
		"runs":       d.List("runs", d.run),
		"forms":      d.List("forms", d.form),
		"logins":     d.List("logins", d.login),
		"operators":  d.Words("operators", &d.draft.operators),
		"auditors":   d.Words("auditors", &d.draft.auditors),
	})
	if ok {
		for _, entry := range m.Values {
			d.sections[entry.Key.GetToken().Value] = true
		}
	}
}

// once refuses a section that another file or document already has.
func (d *decoder) once(section string, decode yamlfile.Field) yamlfile.Field {
	return func(n ast.Node) {
		if before, ok := d.first[section]; ok {
			d.Problem(d.At(n), "", "the section %q is already in %s, line %d", section, before.Src.Name, before.Line)
			return
		}
		d.first[section] = d.At(n)
		decode(n)
	}
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

// name decodes a name that others can refer to.
func (d *decoder) name(dst *yamlfile.Word) yamlfile.Field {
	return d.Matching(dst, namePattern, "a name is 1 to 64 letters, digits and . _ @ -, and begins with a letter or digit; only the letters A to Z count, without accents")
}
