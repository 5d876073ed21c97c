package policy

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/policy/config"
	"countersign/policy/yamlfile"
)

// Enrolls reports whether a group enrolls the members of its Slack user group as people.
func (c *Config) Enrolls() bool {
	return slices.ContainsFunc(c.Groups, func(g Group) bool { return g.Enroll })
}

// EnrollRefusal says why a full member of an enrolling user group is not enrolled, and what an operator must do. It
// returns "" for any other account.
func (c *Config) EnrollRefusal(account string) string { return c.notEnrolled[account] }

// DisplayName is [approvals.Directory.DisplayName].
func (c *Config) DisplayName(person string) string { return c.directory.DisplayName(person) }

// slackNames returns [approvals.Directory.SlackNames].
func (c *Config) slackNames(f Facts) map[string]string {
	if !c.HasUnlistedPeople() {
		return f.Names
	}
	out, listed := make(map[string]string), c.base.accounts()
	maps.Copy(out, f.Names)
	for id, u := range f.Users {
		if listed[id] == "" && u.Name != "" {
			out[id] = u.ShownName()
		}
	}
	return out
}

// secondAccounts returns the stored names of the accounts that only share a person's mailbox, or were once linked to them.
// Such an account can become a person of its own again, by a change of its address.
func (c *Config) secondAccounts(person string) (names []string) {
	own := c.directory.StoredNames(person)
	for _, account := range c.directory.People[person].Accounts {
		if _, ok := extid.Account(account); ok && !slices.Contains(own, account) {
			names = append(names, account)
		}
	}
	return names
}

// enroll adds a person for each unlisted member of an enrolling user group.
//
// An account that shares a [mailbox] with another person is refused, so that one human has one vote. It is not
// merged into that person, because a changed address would then give it that person's name and rights. An account
// that was linked to a listed person, or has ever shared their mailbox, is refused in the same way.
func (c *Config) enroll(f Facts) {
	if !c.HasUnlistedPeople() {
		return
	}
	c.People, c.byEmail, c.notEnrolled = slices.Clone(c.People), maps.Clone(c.byEmail), make(map[string]string)
	holders, listed, needAddress := c.addressHolders(f), c.accounts(), c.needsAddresses()
	formerOwners := c.formerOwners(f, listed, holders)
	for _, u := range c.unlistedMembers(f, listed) {
		address := mailbox(u.Email)
		holder, taken := holders[address]
		owner, wasLinked := formerOwners[u.ID]
		tiedTo := c.directory.Register.TiedTo(u.ID)
		switch {
		case wasLinked:
			c.notEnrolled[u.ID] = "This account was linked to " + c.People[owner].Name + ", and one person has one vote. " +
				"Have an operator add " + u.ID + " to its owner's slack accounts under people"
		case address == "" && needAddress:
			c.notEnrolled[u.ID] = "Countersign cannot read this account's e-mail address, so it cannot rule out a second vote by one person. " +
				"An operator must give the Slack app the scope users:read.email"
		case taken && c.People[holder].Slack == "":
			c.notEnrolled[u.ID] = "This account has the same e-mail address or mailbox as " + c.People[holder].Name + ", whose entry under people has no member ID. " +
				"If it is their account, an operator must add slack: " + u.ID + " to that entry"
		case taken:
			c.notEnrolled[u.ID] = "This account has the same e-mail address or mailbox as " + c.People[holder].Name + ", and one person has one vote. " +
				"Use that account, or have an operator add " + u.ID + " to the person's slack accounts under people"
		case tiedTo != "":
			c.notEnrolled[u.ID] = "This account was linked to " + tiedTo + " or shared their mailbox, and one person has one vote. " +
				"If it is their account, an operator must add " + u.ID + " to their slack accounts under people. Otherwise it needs an entry of its own"
		default:
			if address != "" {
				holders[address] = len(c.People)
			}
			c.addEnrolled(u)
		}
	}
	c.addAliases(f, holders, formerOwners)
	c.holders = holders
}

// formerOwners maps each account whose link no longer applies to the index of its person, unless the account now
// belongs to a listed person. It adds the accounts' addresses to holders.
func (c *Config) formerOwners(f Facts, listed map[string]string, holders map[string]int) map[string]int {
	index, out := make(map[string]int, len(c.People)), make(map[string]int)
	for i, p := range c.People {
		index[p.Name] = i
	}
	for _, id := range slices.Sorted(maps.Keys(f.EverLinked)) {
		i, known := index[f.EverLinked[id]]
		if _, taken := listed[id]; taken || !known {
			continue
		}
		out[id] = i
		address := mailbox(f.Users[id].Email)
		if _, held := holders[address]; !held && address != "" {
			holders[address] = i
		}
	}
	return out
}

// addEnrolled adds the person of an account. An unconfirmed address identifies a requester, but cannot be used to log
// in, be on call or receive mail.
func (c *Config) addEnrolled(u SlackUser) {
	p := approvals.Person{Name: extid.Person(u.ID), Slack: u.ID}
	switch {
	case u.Email == "":
	case u.EmailConfirmed:
		p.Email, c.byEmail[approvals.Address(u.Email)] = u.Email, len(c.People)
	default:
		p.Accounts = []string{u.Email}
	}
	c.People = append(c.People, p)
}

// unlistedMembers returns the members of enrolling user groups who may act and belong to no listed person. The order
// decides which of two accounts with one mailbox is enrolled, so it is the same in every process.
func (c *Config) unlistedMembers(f Facts, listed map[string]string) []SlackUser {
	found := make(map[string]SlackUser)
	for _, g := range c.Groups {
		facts := f.Groups[g.SlackUsergroup]
		if !g.Enroll || facts.Disabled {
			continue
		}
		for _, id := range facts.Members {
			if _, taken := listed[id]; !taken && f.Users[id].ID == id && c.SlackRefusal(f.Users[id]) == "" {
				found[id] = f.Users[id]
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b SlackUser) int {
		if a.EmailConfirmed == b.EmailConfirmed { // a person's main address has no +tag
			return cmp.Or(cmp.Compare(strings.Count(a.Email, "+"), strings.Count(b.Email, "+")), cmp.Compare(a.ID, b.ID))
		}
		if a.EmailConfirmed {
			return -1
		}
		return 1
	})
}

// addressHolders maps each identity of a listed person, and the addresses of their Slack accounts, to their index.
// Addresses are reduced to their [mailbox].
func (c *Config) addressHolders(f Facts) map[string]int {
	out := make(map[string]int)
	for i, p := range c.People {
		for _, id := range append([]string{p.Name, p.Slack, p.Email}, p.Accounts...) {
			out[mailbox(id)], out[mailbox(f.Users[id].Email)] = i, i
		}
	}
	delete(out, "")
	return out
}

// needsAddresses reports whether only an address can show that an account belongs to another person. That is so if a
// listed person has only an address, or if one human can have accounts in several workspaces.
func (c *Config) needsAddresses() bool {
	return len(c.Slack.TeamIDs) > 1 || len(c.Slack.EnterpriseIDs) > 0 ||
		slices.ContainsFunc(c.People, func(p approvals.Person) bool { return p.Slack == "" && p.Email != "" })
}

// addAliases gives each person the enrolled names of their other accounts. A ticket that was submitted on behalf of such
// a name then still excludes the same human, for example after they were added to people.
func (c *Config) addAliases(f Facts, holders, formerOwners map[string]int) {
	owners := make(map[string]int)
	for id, u := range f.Users {
		if i, held := holders[mailbox(u.Email)]; held {
			owners[id] = i
		}
	}
	maps.Copy(owners, formerOwners)
	for i, p := range c.People {
		for _, id := range append([]string{p.Slack}, p.Accounts...) {
			if config.UserPattern.MatchString(id) {
				owners[id] = i
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(owners)) {
		if p := &c.People[owners[id]]; p.Name != extid.Person(id) {
			p.Accounts = append(slices.Clip(p.Accounts), extid.Person(id))
		}
	}
}

// knowsRequester reports whether a ticket's on_behalf_of still excludes the right person. An enrolled name always does,
// even after its account has left the group.
func (c *Config) knowsRequester(name string) bool {
	if _, enrolled := extid.Account(name); enrolled && c.HasUnlistedPeople() {
		return true
	}
	_, known := PersonOf(c.directory, name)
	return known
}

// checkEnroll reports the listed people who could be enrolled a second time, because nothing ties them to a Slack
// account. That is an error for a person who approves or owns a caller. An operator who does neither has no vote,
// and nor has a program with the role of an auditor.
func (d *decoder) checkEnroll() {
	setting := d.unlistedSetting()
	if setting == "" {
		return
	}
	involved := d.approversAndOwners()
	for _, p := range d.draft.people {
		if len(p.slack) > 0 || len(p.email) > 0 {
			continue
		}
		report, hint := d.Warn, "add their slack or email"
		switch {
		case slices.Contains(involved, p.name.Text):
			report = d.Problem
		case slices.Contains(yamlfile.Texts(d.draft.operators), p.name.Text), len(p.actors) > 0 && setting != enrollSetting, d.isProgram(p):
			continue
		case len(p.actors) > 0:
			hint += ", or else they can approve their own jobs; give a bot an address that no person has"
		}
		report(p.at, hint, "with %s, the Slack account of %q would count as a second person", setting, p.name.Text)
	}
}

// isProgram reports whether a person who neither approves nor owns a caller is a program: an auditor or an operator who has
// only a key, and may fill in no form.
func (d *decoder) isProgram(p personDraft) bool {
	names := []string{p.name.Text}
	for _, g := range d.draft.groups {
		if slices.Contains(yamlfile.Texts(g.members), p.name.Text) {
			names = append(names, g.name.Text)
		}
	}
	listedIn := func(list []yamlfile.Word) bool {
		return slices.ContainsFunc(list, func(w yamlfile.Word) bool { return slices.Contains(names, w.Text) })
	}
	onlyKey := len(p.keys) > 0 && len(p.logins) == 0 && len(p.actors) == 0
	requests := slices.ContainsFunc(d.draft.forms, func(f formDraft) bool { return listedIn(f.users) })
	return onlyKey && !requests && listedIn(slices.Concat(d.draft.operators, d.draft.auditors))
}

const enrollSetting = "enroll: true"

// unlistedSetting names a setting that makes [Config.HasUnlistedPeople] true, or returns "".
func (d *decoder) unlistedSetting() string {
	switch {
	case slices.ContainsFunc(d.draft.groups, func(g groupDraft) bool { return g.enroll }):
		return enrollSetting
	case slices.ContainsFunc(d.draft.callers, func(c callerDraft) bool { return c.requesters.Text != "" }):
		return "requesters: slack"
	}
	return ""
}

// approversAndOwners lists the names that own a caller or can be asked to approve.
func (d *decoder) approversAndOwners() (names []string) {
	for _, c := range d.draft.callers {
		names = append(append(names, c.person.Text), yamlfile.Texts(c.owners)...)
	}
	for _, r := range d.draft.rulesAndRuns() {
		asked, _ := r.demands()
		names = append(names, asked...)
	}
	for _, p := range d.draft.people {
		names = append(names, p.manager.Text)
		if p.away != nil {
			names = append(names, p.away.delegate.Text)
		}
	}
	for _, pair := range d.draft.delegates {
		names = append(names, pair.delegate.Text)
	}
	roles := yamlfile.Texts(slices.Concat(d.draft.operators, d.draft.auditors))
	for _, g := range d.draft.groups {
		onlyGivesRole := slices.Contains(roles, g.name.Text) && !slices.Contains(names, g.name.Text)
		names = append(names, g.manager.Text)
		if !onlyGivesRole {
			names = append(names, yamlfile.Texts(g.members)...)
		}
	}
	return names
}
