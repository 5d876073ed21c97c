package policy

import (
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// check runs the checks that need all files: names and references first, then quorums and unreachable rules.
func (d *decoder) check() {
	d.FinishServer()
	d.FinishSlack()
	d.checkPeople()
	d.checkLogins()
	d.checkAway()
	d.checkDelegates()
	d.checkGroups()
	d.checkEnroll()
	d.checkRequesters()
	d.checkMailboxes()
	d.checkOperators()
	d.checkUpstreams()
	d.checkHosts()
	d.checkCallers()
	d.checkRules()
	d.checkManagers()
	d.checkRuns()
	d.checkForms()
	d.checkMail()
	d.checkQuorums()
	d.checkReach()
	d.checkOrder()
	d.checkUnique()
	d.checkEffects()
	d.checkHiddenAmounts()
	d.checkDoubts()
}

// registry detects duplicate names. It ignores case, because readers would confuse such names.
type registry map[string]yamlfile.Word

// add records a name and reports a duplicate. what is the kind of thing named.
func (d *decoder) add(r registry, what string, w yamlfile.Word) {
	if w.Text == "" {
		return
	}
	key := strings.ToLower(w.Text)
	before, taken := r[key]
	switch {
	case !taken:
		r[key] = w
	case before.Text != w.Text:
		d.Problem(w.At, "", "%s %q differs only in case from %q (%s)", what, w.Text, before.Text, before.At.RelativeTo(w.At))
	default:
		d.Problem(w.At, "", "%s %q is already defined (%s)", what, w.Text, before.At.RelativeTo(w.At))
	}
}

func (d *decoder) checkPeople() {
	people, slack, email, login := registry{}, registry{}, registry{}, registry{}
	for _, p := range d.draft.people {
		d.add(people, "the person", p.name)
		for _, w := range p.slack {
			d.add(slack, "the Slack id", w)
		}
		for _, w := range p.email {
			d.add(email, "the e-mail address", w)
		}
		for _, a := range p.logins {
			if a.issuer.Text != "" && a.subject.Text != "" {
				d.add(login, "the login", yamlfile.Word{Text: a.issuer.Text + " " + a.subject.Text, At: a.subject.At})
			}
		}
	}
	for _, p := range d.draft.people {
		d.checkSubjects(p, email)
	}
	d.checkKeys()
}

// checkSubjects reports a login subject that could be taken for another person. Callers may name a person by any
// account, and a Slack click is matched to anything that looks like a member ID.
func (d *decoder) checkSubjects(p personDraft, email registry) {
	for _, a := range p.logins {
		if config.UserPattern.MatchString(a.subject.Text) && !p.owns(p.slack, a.subject.Text) {
			d.Problem(a.subject.At, "", "the subject looks like a Slack member id: if it is one, also list it under slack")
			continue
		}
		if other, taken := email[strings.ToLower(a.subject.Text)]; taken && !p.owns(p.email, a.subject.Text) {
			d.Problem(a.subject.At, "", "the subject %q is the e-mail address of another person (%s)", a.subject.Text, other.At.RelativeTo(a.subject.At))
		}
	}
}

func (p personDraft) owns(accounts []yamlfile.Word, text string) bool {
	return slices.ContainsFunc(accounts, func(w yamlfile.Word) bool { return strings.EqualFold(w.Text, text) })
}

// checkKeys reports a key that has two holders.
func (d *decoder) checkKeys() {
	holders := make(map[[32]byte]string)
	check := func(hash [32]byte, at yamlfile.Pos, holder string) {
		before, taken := holders[hash]
		switch {
		case at.Src == nil:
		case taken:
			d.Problem(at, "", "%s and %s have the same key", before, holder)
		default:
			holders[hash] = holder
		}
	}
	for _, c := range d.draft.callers {
		for _, k := range c.keys {
			check(k.Hash, k.at, fmt.Sprintf("the caller %q", c.name.Text))
		}
	}
	for _, p := range d.draft.people {
		for _, k := range p.keys {
			check(k.Hash, k.at, fmt.Sprintf("the person %q", p.name.Text))
		}
	}
}

func (d *decoder) checkGroups() {
	people, groups, byName := phrase.NewNameSet(d.personNames()), registry{}, registry{}
	for _, p := range slices.Backward(d.draft.people) { // the first of a name wins
		byName[strings.ToLower(p.name.Text)] = p.name
	}
	for _, g := range d.draft.groups {
		d.add(groups, "the group", g.name)
		if p := byName[strings.ToLower(g.name.Text)]; p.Text != "" {
			d.Problem(g.name.At, "", "%q is both a person and a group (%s)", g.name.Text, p.At.RelativeTo(g.name.At))
		}
		for _, m := range g.members {
			if !people.Has[m.Text] {
				d.isPerson(m, people.List, "list people: groups cannot be nested")
			}
		}
		d.checkSchedule(g)
		if g.live.Text != "" && !d.Service.Slack.Present {
			d.Problem(g.live.At, `add the section "slack"`, "slack_usergroup needs Slack to be configured")
		}
	}
}

func (d *decoder) checkOperators() {
	known := phrase.NewNameSet(d.approverNames())
	for _, w := range slices.Concat(d.draft.operators, d.draft.auditors) {
		d.known("person or group", w, known)
	}
}

// approverNames lists all people and groups.
func (d *decoder) approverNames() []string { return append(d.personNames(), d.groupNames()...) }

// isPerson reports a name that is not a person's. notGroup is the hint if it is a group's.
func (d *decoder) isPerson(w yamlfile.Word, people []string, notGroup string) {
	switch {
	case slices.Contains(people, w.Text):
	case slices.Contains(d.groupNames(), w.Text):
		d.Problem(w.At, notGroup, "%q is a group, not a person", w.Text)
	default:
		d.Problem(w.At, phrase.DidYouMean(w.Text, people), "unknown person %q", phrase.Shorten(w.Text))
	}
}

func (d *decoder) personNames() []string {
	var out []string
	for _, p := range d.draft.people {
		out = append(out, p.name.Text)
	}
	return out
}

func (d *decoder) groupNames() []string {
	var out []string
	for _, g := range d.draft.groups {
		out = append(out, g.name.Text)
	}
	return out
}

func (d *decoder) upstreamNames() []string {
	var out []string
	for _, u := range d.draft.upstreams {
		out = append(out, u.name.Text)
	}
	return out
}

func (d *decoder) callerNames() []string {
	var out []string
	for _, c := range d.draft.callers {
		out = append(out, c.name.Text)
	}
	return out
}

func (d *decoder) checkUpstreams() {
	upstreams := registry{}
	for _, u := range d.draft.upstreams {
		d.add(upstreams, "the upstream", u.name)
	}
	d.needSection("upstreams", "add at least one upstream")
}

func (d *decoder) checkCallers() {
	callers, people, upstreams := registry{}, d.personNames(), phrase.NewNameSet(d.upstreamNames())
	for i := range d.draft.callers {
		c := &d.draft.callers[i]
		d.add(callers, "the caller", c.name)
		for _, w := range c.owners {
			d.isPerson(w, people, "owners are people; list the group's members")
		}
		for _, w := range c.upstreams {
			d.known("upstream", w, upstreams)
		}
		for _, k := range c.keys {
			d.checkKeyUpstreams(k, c)
		}
		d.checkEndpoints(c)
		d.checkDefaultCallback(c)
		d.checkCallerPerson(*c, people)
		if c.keyless && !slices.ContainsFunc(d.draft.forms, func(f formDraft) bool { return f.Caller == c.name.Text }) {
			d.Problem(c.at, "", "a caller needs key_sha256, keys or login: without one it cannot authenticate")
		}
	}
	d.needSection("callers", "add at least one caller")
}

// checkKeyUpstreams reports a key that lists an upstream its caller may not use.
func (d *decoder) checkKeyUpstreams(k keyDraft, c *callerDraft) {
	for _, w := range k.upstreams {
		if !slices.Contains(yamlfile.Texts(c.upstreams), w.Text) {
			d.Problem(w.At, phrase.DidYouMean(w.Text, yamlfile.Texts(c.upstreams)), "the caller %q may not use upstream %q", c.name.Text, phrase.Shorten(w.Text))
		}
	}
}

func (d *decoder) known(what string, w yamlfile.Word, names *phrase.NameSet) bool {
	if w.Text == "" || names.Has[w.Text] {
		return true
	}
	d.Problem(w.At, names.Suggest(w.Text), "unknown %s %q", what, phrase.Shorten(w.Text))
	return false
}

// needSection reports a section that no file has. An empty or invalid section has already been reported.
func (d *decoder) needSection(section, why string) {
	if !d.sections[section] {
		d.Problem(d.whole, "", "the section %q is missing: %s", section, why)
	}
}

func (d *decoder) checkRules() {
	rules := registry{}
	upstreams, callers := phrase.NewNameSet(d.upstreamNames()), phrase.NewNameSet(d.callerNames())
	approvers, hours, told := phrase.NewNameSet(d.approverNames()), d.groupHours(), d.reachable()
	for i, r := range d.draft.rulesAndRuns() {
		before, what := len(d.Problems), "the rule"
		if i >= len(d.draft.rules) {
			what = "the rule or run" // tickets name either as their rule
		}
		d.add(rules, what, r.name)
		if d.known("upstream", r.upstream, upstreams) {
			d.checkMethods(*r)
			d.checkTools(*r)
			d.checkOperations(r)
		}
		for _, w := range r.callers {
			if d.known("caller", w, callers) {
				d.checkAccess(*r, w)
			}
		}
		for _, s := range r.stages {
			d.checkStage(s, approvers, hours)
			d.checkDirect(s, approvers, told)
		}
		for _, w := range r.glass {
			if w.Text == approvals.RequestersManager {
				d.Problem(w.At, "name people or groups", "the requester's manager can be asked only in a stage")
				continue
			}
			d.known("person or group", w, approvers)
		}
		r.broken = r.broken || len(d.Problems) > before
	}
	d.needSection("rules", "every call would be denied")
}

// checkMethods reports a rule that lists none of its upstream's methods.
func (d *decoder) checkMethods(r ruleDraft) {
	for _, u := range d.draft.upstreams {
		if u.name.Text != r.upstream.Text || len(r.Match.Methods) == 0 {
			continue
		}
		if !slices.ContainsFunc(r.Match.Methods, func(m string) bool { return slices.Contains(u.Methods, m) }) {
			d.Problem(r.methods[0].At, "", "the rule can never match: upstream %q allows none of these methods", u.name.Text)
		}
	}
}

// checkAccess reports a caller that may not use the rule's upstream.
func (d *decoder) checkAccess(r ruleDraft, w yamlfile.Word) {
	for _, c := range d.draft.callers {
		if c.name.Text == w.Text && r.upstream.Text != "" && !slices.Contains(yamlfile.Texts(c.upstreams), r.upstream.Text) {
			d.Problem(w.At, "", "the rule can never match: caller %q may not use upstream %q", w.Text, r.upstream.Text)
		}
	}
}

func (d *decoder) checkStage(s stageDraft, approvers *phrase.NameSet, hours map[string]*Hours) {
	for _, set := range s.need {
		for _, w := range set.from {
			d.checkApprover(w, approvers)
		}
	}
	for _, t := range s.tiers {
		for _, w := range t.asked() {
			d.checkApprover(w, approvers)
		}
	}
	d.checkHours(s, hours)
}

// reachable returns the people and groups that may be reachable by a direct message.
func (d *decoder) reachable() map[string]bool {
	out := make(map[string]bool)
	for _, p := range d.draft.people {
		out[p.name.Text] = len(p.slack) > 0 || d.Service.Slack.MatchEmail && len(p.email) > 0
	}
	for _, g := range d.draft.groups {
		out[g.name.Text] = g.liveID() != "" || slices.ContainsFunc(g.members, func(w yamlfile.Word) bool { return out[w.Text] })
	}
	return out
}

// checkDirect reports a stage that has no channel and no approver who can get a direct message.
func (d *decoder) checkDirect(s stageDraft, approvers *phrase.NameSet, told map[string]bool) {
	slack := d.Service.Slack
	if !slack.Present || s.email || slack.HasChannel() || s.channel.At.Src != nil || s.fallback.Text != "" {
		return
	}
	for _, set := range s.need {
		for _, w := range set.from {
			if told[w.Text] || !approvers.Has[w.Text] {
				return
			}
		}
	}
	d.Problem(s.at, "set notify.channel, or slack.channel for all", "the stage has no channel, and none of its approvers has a Slack id")
}

// checkMail reports stages that ask for e-mail when there is no server to send it.
func (d *decoder) checkMail() {
	if d.sections["smtp"] {
		return
	}
	for _, r := range d.draft.rulesAndRuns() {
		if i := slices.IndexFunc(r.stages, func(s stageDraft) bool { return s.email }); i >= 0 {
			d.Problem(r.stages[i].at, "add an smtp section, or remove notify.email", "the stage notifies by e-mail, but there is no mail server")
		}
	}
}
