package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"countersign/approvals/extid"
	"countersign/policy/cel"
	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

// ConditionHeaders returns the request headers that the conditions of an upstream's rules read,
// sorted and in lower case. Rules that name no upstream count for every upstream. all is true
// when a condition computes a header name or uses the whole map, so that any header can affect it.
func (c *Config) ConditionHeaders(upstream string) (names []string, all bool) {
	for _, rule := range c.rules.readHeaders {
		if u := c.Rules[rule].Match.Upstream; u == "" || u == upstream {
			when := c.rules.when[rule]
			names, all = append(names, when.Headers...), all || when.AnyHeader
		}
	}
	slices.Sort(names)
	return slices.Compact(names), all
}

// whenDraft is a condition with its position. Condition is nil if it is absent or invalid.
type whenDraft struct {
	*cel.Condition
	at yamlfile.StringPos
}

// condition decodes and compiles the when of a match.
func (d *decoder) condition(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		text, ok := d.conditionText(n)
		if !ok {
			return
		}
		r.Match.When, r.when.at = text, d.Locate(n, text)
		c, known := d.draft.compiled[text]
		if !known {
			var faults []cel.Fault
			c, faults = cel.Compile(text)
			d.reportFaults(n, text, faults)
			if d.draft.compiled == nil {
				d.draft.compiled = make(map[string]*cel.Condition)
			}
			if c != nil {
				d.draft.compiled[text] = c
			}
		}
		r.when.Condition = c
	}
}

// conditionText returns the text of a condition, or reports why it cannot be compiled.
func (d *decoder) conditionText(n ast.Node) (string, bool) {
	text, ok := d.TextOf(n)
	if block, isBlock := n.(*ast.LiteralNode); isBlock && block.Start.Type == token.FoldedType {
		text = strings.TrimSpace(text) // the same digest as on one line
	}
	switch {
	case !ok:
	case strings.TrimSpace(text) == "":
		d.Problem(d.At(n), "", "%s is empty", d.Label)
	case len(text) > cel.MaxCondition || !utf8.ValidString(text):
		d.Problem(d.At(n), "", "%s is longer than %s", d.Label, yamlfile.FormatSize(cel.MaxCondition))
	default:
		return text, !d.disguised(n, text)
	}
	return "", false
}

// reportFaults reports the compiler's faults at their places in a condition.
func (d *decoder) reportFaults(n ast.Node, text string, faults []cel.Fault) {
	if len(faults) > 0 && d.cutAtHash(n, text) {
		d.Problem(d.At(n), "put the whole condition in single quotes", "YAML reads the # in the condition as the start of a comment")
		return
	}
	for _, f := range faults {
		d.Problem(d.Locate(n, text).Pos(f.Line, f.Col), f.Hint, "%s", f.Message)
	}
}

// checkConditions checks the names that paths and conditions refer to.
func (d *decoder) checkConditions() {
	names := d.knownNames()
	for i := range d.draft.rules {
		r := &d.draft.rules[i]
		r.doubtVariables()
		r.doubtUnknownNames(names)
		if r.when.Condition == nil || r.path.Text != "" && !r.route.IsSet {
			continue
		}
		known := r.route.Variables()
		for _, use := range r.when.Vars {
			if slices.Contains(known, use.Name) {
				continue
			}
			r.broken = true
			hint := phrase.DidYouMean(use.Name, known)
			if len(known) == 0 {
				hint = "the rule has no path with a {variable}"
			}
			d.Problem(r.when.at.Pos(use.Line, use.Col), hint, "the path has no variable %q", phrase.Shorten(use.Name))
		}
	}
}

// knownNames holds the names that a condition can see.
type knownNames struct {
	callers, people *phrase.NameSet
	// accounts maps the lower-case e-mail addresses, Slack IDs and logins to their person.
	accounts map[string]string
	// unlisted means that a Slack account can be a requester without being listed.
	unlisted bool
}

func (d *decoder) knownNames() knownNames {
	out := knownNames{callers: phrase.NewNameSet(d.callerNames()), people: phrase.NewNameSet(d.personNames()), accounts: make(map[string]string)}
	for _, draft := range d.draft.people {
		p := draft.person()
		for _, account := range append(p.Accounts, p.Email, p.Slack) {
			out.accounts[strings.ToLower(account)] = p.Name
			if config.UserPattern.MatchString(account) {
				out.accounts[strings.ToLower(extid.Person(account))] = p.Name
			}
		}
	}
	delete(out.accounts, "")
	out.unlisted = d.unlistedSetting() != ""
	return out
}

// doubtUnknownNames records the literals that cannot match a configured caller or person.
func (r *ruleDraft) doubtUnknownNames(known knownNames) {
	when := r.when
	if when.Condition == nil {
		return
	}
	for _, use := range when.Names {
		kind, names := "person", known.people
		if use.Variable == "caller.name" {
			kind, names = "caller", known.callers
		}
		at, text := when.at.Pos(use.Line, use.Col), phrase.Shorten(use.Text)
		id, isAccount := MemberID(use.Text)
		unlisted := known.unlisted && use.Variable == "on_behalf_of"
		switch owner := known.accounts[strings.ToLower(use.Text)]; {
		case use.Function != "" && unlisted && strings.HasPrefix(use.Text, "slack"):
		case use.Function != "":
			if !slices.ContainsFunc(names.List, cel.NameTests[use.Function](use.Text)) {
				r.doubt(at, "", "%s(%q) matches the name of no configured %s", use.Function, text, kind)
			}
		case names.Has[use.Text]:
		case kind == "person" && owner != "":
			r.doubt(at, fmt.Sprintf("did you mean %q?", owner), "%s holds a person's name, so it never equals the account %q", use.Variable, text)
		case unlisted && isAccount && use.Text == extid.Person(id):
		case unlisted && (isAccount || strings.Contains(use.Text, "@")):
			r.doubt(at, "write slack: and their member ID, or list them under people", "on_behalf_of never equals %q: a person who is not listed has a name like slack:U0123ABCD", text)
		default:
			r.doubt(at, names.Suggest(use.Text), "no %s is named %q, so %s never matches it", kind, text, use.Variable)
		}
	}
}

var conditionVariable = regexp.MustCompile(`\$\{[A-Z_][A-Z0-9_]*\}`)

// doubtVariables records an environment variable in a rule's path or condition, which is matched literally.
func (r *ruleDraft) doubtVariables() {
	if name := conditionVariable.FindString(r.Match.When); name != "" && r.when.Condition != nil {
		r.doubt(r.when.at.Pos(1, 0), `write its value, or \x24 for a literal $`, "%s is not expanded: the condition looks for this text", phrase.Shorten(name))
	}
	if name := urlpath.ShellVariable.FindString(r.path.Text); name != "" {
		r.doubt(r.path.At, "write its value, {name} to match any segment, or %24 for a literal $",
			"%s is not expanded: the rule matches only paths that contain this text", phrase.Shorten(name))
	}
}
