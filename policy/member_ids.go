package policy

import (
	"fmt"
	"slices"

	"countersign/approvals"
	"countersign/policy/yamlfile"
)

// ListedByAddress returns the listed person who has an account's e-mail address, but no Slack account. It returns "" if
// there is none. The account cannot act as that person until their entry has its member ID.
func (c *Config) ListedByAddress(account string) string {
	address := mailbox(c.facts.Users[account].Email)
	hasAddress := func(other string) bool { return mailbox(other) == address }
	for _, p := range c.People {
		if p.Slack == "" && address != "" && (hasAddress(p.Email) || slices.ContainsFunc(p.Accounts, hasAddress)) {
			return p.Name
		}
	}
	return ""
}

// uncounted returns [approvals.Directory.Uncounted]. It names the members who count once an operator has acted.
func (c *Config) uncounted(f Facts) (out map[string][]string) {
	listedByAddress := slices.ContainsFunc(c.People, func(p approvals.Person) bool { return p.Slack == "" && p.Email != "" })
	if !listedByAddress && len(c.notEnrolled) == 0 {
		return nil
	}
	out, accounts := make(map[string][]string), c.accounts()
	for _, g := range c.Groups {
		for _, id := range f.Groups[g.SlackUsergroup].Members {
			if accounts[id] != "" || c.SlackRefusal(f.Users[id]) != "" {
				continue
			}
			if person := c.ListedByAddress(id); person != "" {
				out[g.Name] = append(out[g.Name], fmt.Sprintf("the entry of %s under people needs slack: %s, if that is their account", person, id))
			} else if person := c.directory.Register.TiedTo(id); g.Enroll && person != "" {
				out[g.Name] = append(out[g.Name], fmt.Sprintf("%s was linked to %s or shared their mailbox, so it must be listed under people", id, person))
			} else if g.Enroll && listedByAddress && f.Users[id].Email == "" {
				out[g.Name] = append(out[g.Name], id+" cannot be enrolled until the Slack app has the scope users:read.email, or each listed person has a member ID")
			}
		}
	}
	return out
}

// adviseOnMemberIDs advises on the people who are listed by their address, if a group of approvers enrolls its members.
// Such an entry keeps the account with that address from being enrolled, and does not identify it either.
func (d *decoder) adviseOnMemberIDs(c *Config) (out Problems) {
	approvers := d.approversAndOwners()
	i := slices.IndexFunc(c.Groups, func(g Group) bool { return g.Enroll && slices.Contains(approvers, g.Name) })
	if i < 0 {
		return nil
	}
	for _, p := range d.draft.people {
		matched := c.Slack.MatchEmail && slices.ContainsFunc(p.email, func(w yamlfile.Word) bool { return inEmailDomains(c.Slack, w.Text) })
		if len(p.slack) > 0 || len(p.email) == 0 || matched {
			continue
		}
		out = append(out, yamlfile.Advice(p.at, `if they use Slack, add slack: with their member ID; in their Slack profile, choose "Copy member ID"`,
			"%q has no Slack member ID, so they do not count as a member of the user group of %q, and their clicks are refused", p.name.Text, c.Groups[i].Name))
	}
	return out
}
