package policy

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/yamlfile"
)

const (
	matchPlaceholder = "{match}"
	// maxReference and maxLink keep a card's links within Slack's limits.
	maxReference = 100
	maxLink      = 300
	maxLinks     = 2
)

// Justification requires the caller to say why a call or a run is needed.
type Justification struct {
	// Pattern is a regular expression that must match somewhere in the text. "" accepts any text with a letter or a digit.
	Pattern string
	// Link is the URL to which the match leads, with {match} in its place. "" shows no link.
	Link string
}

// find returns the part of a text that meets the requirement, or "".
func (j Justification) find(text string) string {
	if j.Pattern == "" {
		if strings.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }) {
			return text
		}
		return ""
	}
	pattern, err := regexp.Compile(j.Pattern)
	if err != nil {
		return ""
	}
	return pattern.FindString(text)
}

// Justify returns a plan with what its rules make of the caller's justification. If the text does not fit, the plan has a
// Refusal and opens no ticket. Otherwise it has the References to link. The text changes nothing else.
//
// A run must also meet the requirements of the rules that it covers, so that its text fits their calls.
func (c *Config) Justify(plan approvals.Plan, text string) approvals.Plan {
	if plan.Action == approvals.ActionDeny {
		return plan
	}
	for _, r := range c.justifiedBy(plan) {
		match := r.Justification.find(text)
		if match == "" {
			plan.Refusal = missingJustification(r, plan)
			return plan
		}
		linked := r.Justification.Link != "" && len(match) <= maxReference
		if !linked {
			continue
		}
		escaped := strings.ReplaceAll(url.QueryEscape(match), "+", "%20") // valid in a path and in a query
		reference := approvals.Reference{Text: match, URL: strings.ReplaceAll(r.Justification.Link, matchPlaceholder, escaped)}
		if len(plan.References) < maxLinks && !slices.Contains(plan.References, reference) {
			plan.References = append(plan.References, reference)
		}
	}
	return plan
}

// justifiedBy returns the rules of a plan that require a justification. A run counts as a rule.
func (c *Config) justifiedBy(plan approvals.Plan) (out []Rule) {
	var covered []string
	if plan.Run != nil {
		for _, r := range c.Runs {
			if r.Name == plan.Run.Name && r.Justification != nil {
				out = append(out, r.Rule)
			}
		}
		for _, cover := range plan.Run.Covers {
			covered = append(covered, cover.Rule)
		}
	}
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.Justification == nil {
			continue
		}
		if r.Name == plan.Rule || slices.Contains(plan.Rules, r.Name) || slices.Contains(covered, r.Name) {
			out = append(out, *r)
		}
	}
	return out
}

func missingJustification(r Rule, plan approvals.Plan) string {
	subject := fmt.Sprintf("rule %q", r.Name)
	switch {
	case plan.Run == nil:
	case r.Name == plan.Run.Name:
		subject = fmt.Sprintf("run %q", r.Name)
	default:
		subject += ", which this run covers,"
	}
	if r.Justification.Pattern == "" {
		return subject + " requires a justification"
	}
	return subject + " requires a justification that contains a match for " + r.Justification.Pattern
}

// justification decodes "required", "optional", or a pattern with a link.
func (d *decoder) justification(r *ruleDraft) yamlfile.Field {
	return d.WithPos(&r.justificationAt, func(n ast.Node) {
		if _, isMapping := n.(*ast.MappingNode); !isMapping {
			var choice yamlfile.Word
			d.Choice(&choice, "optional", "required")(n)
			if choice.Text == "required" {
				r.Justification = &Justification{}
			}
			return
		}
		var pattern, link yamlfile.Word
		d.Object(n, "justification", yamlfile.Fields{"pattern": d.Word(&pattern), "link": d.Word(&link)}, "pattern")
		d.checkPattern(pattern)
		d.checkLink(link)
		r.Justification = &Justification{Pattern: pattern.Text, Link: link.Text}
	})
}

func (d *decoder) checkPattern(pattern yamlfile.Word) {
	if pattern.Text == "" {
		return
	}
	switch compiled, err := regexp.Compile(pattern.Text); {
	case err != nil:
		d.Problem(pattern.At, "use RE2 syntax, such as 'CHG-[0-9]+'", "pattern is not a regular expression")
	case compiled.MatchString(""):
		d.Problem(pattern.At, "write + instead of *, or use justification: required", "pattern matches an empty text")
	}
}

// checkLink makes sure that the caller's text cannot choose the host of a link.
func (d *decoder) checkLink(link yamlfile.Word) {
	if link.Text == "" {
		return
	}
	const hint = `write a URL such as "https://tickets.example.com/{match}"`
	u, err := url.Parse(link.Text) // it refuses braces in a host
	usable := err == nil && u.Host != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http")
	switch {
	case !usable:
		d.Problem(link.At, hint, "link must be an http or https URL, with {match} after its host")
	case strings.Count(link.Text, matchPlaceholder) != 1:
		d.Problem(link.At, hint, "link must have {match} once")
	case len(link.Text) > maxLink || strings.ContainsAny(link.Text, "<>| "):
		d.Problem(link.At, "percent-encode them", "link must have at most %d bytes, and no space, <, > or |", maxLink)
	}
}
