package policy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/register"
)

// registerConfig returns the accounts that the file gives to people and callers. The people are in the order of c.People.
func (c *Config) registerConfig(people []personDraft) register.Config {
	out := register.Config{Callers: make(map[string][]string), Enrolls: c.Enrolls()}
	for _, p := range people {
		byAddress := slices.ContainsFunc(c.logins, func(l Login) bool { return l.Email && !c.pinned[p.name.Text][l.Issuer] })
		out.People = append(out.People, register.Entry{Name: p.name.Text, Accounts: p.registerAccounts(), AddressLogsIn: byAddress})
	}
	for _, caller := range c.Callers {
		var accounts []string
		for _, k := range caller.Keys {
			accounts = append(accounts, keyAccount(k.Hash))
		}
		for _, l := range caller.Logins {
			accounts = append(accounts, register.Login.Account(fmt.Sprintf("%s %s %q", l.Issuer, l.Subject, l.Claims)))
		}
		slices.Sort(accounts)
		out.Callers[caller.Name] = accounts
	}
	out.Digest = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, out.People, out.Callers)))
	return out
}

func (p personDraft) registerAccounts() (out []string) {
	for _, id := range p.slack {
		out = append(out, register.MemberID.Account(id.Text))
	}
	for _, address := range p.email {
		out = append(out, register.Address.Account(approvals.Address(address.Text)), register.Mailbox.Account(mailbox(address.Text)))
	}
	for _, k := range p.keys {
		out = append(out, keyAccount(k.Hash))
	}
	for _, a := range p.logins {
		out = append(out, register.Login.Account(a.issuer.Text+" "+a.subject.Text))
	}
	for _, a := range p.actors {
		out = append(out, register.Actor.Account(a.issuer.Text+" "+a.subject.Text))
	}
	return out
}

func keyAccount(hash [32]byte) string { return register.Key.Account(hex.EncodeToString(hash[:])) }

// AccountsDigest is like [Config.Digest], but also covers keys.
func (c *Config) AccountsDigest() string { return c.Digest + c.listed.Digest }

// WithRegister is [Config.With] for a process that keeps a register of accounts.
func (c *Config) WithRegister(f Facts, cache *register.Cache) *Config { return c.with(f, cache) }

// registerView applies the configuration to the cached register. People must have their matches by address, and no links yet.
func (c *Config) registerView(f Facts) *register.View {
	if c.registers == nil || c.registers.Load() == nil {
		return nil
	}
	links := make(map[string][]register.Link)
	for id, name := range f.EverLinked {
		links[name] = append(links[name], register.Link{Account: register.MemberID.Account(id), At: f.LinkedAt[id], Ended: f.Links[name] != id})
	}
	config := c.listed
	config.People = slices.Clone(config.People)
	for i, p := range c.People {
		config.People[i].Links = links[p.Name]
		if c.base.People[i].Slack == "" {
			config.People[i].Matched = register.MemberID.Account(p.Slack)
		}
	}
	config.Mailboxes = make(map[string]string, len(f.Users))
	config.Deactivated = make(map[string]bool)
	for id, u := range f.Users {
		if u.Deleted {
			config.Deactivated[register.MemberID.Account(id)] = true
		}
		if u.Email != "" {
			config.Mailboxes[register.MemberID.Account(id)] = register.Mailbox.Account(mailbox(u.Email))
		}
	}
	return register.NewView(c.registers.Load(), config)
}

// withOwnLinks returns the facts without the links that an earlier holder of a name has made.
func (f Facts) withOwnLinks(view *register.View) Facts {
	f.Links = maps.Clone(f.Links)
	maps.DeleteFunc(f.Links, func(name, id string) bool { return !view.Had(name, f.LinkedAt[id]) })
	f.EverLinked = maps.Clone(f.EverLinked)
	maps.DeleteFunc(f.EverLinked, func(id, name string) bool { return !view.Had(name, f.LinkedAt[id]) })
	return f
}

// Latest returns the configuration with the register that this process has read last. It reads only memory.
func (c *Config) Latest() *Config {
	if c.registers == nil || c.directory.Register.Stored() == c.registers.Load() {
		return c
	}
	out := c.With(c.facts)
	out.Operators = c.Operators // a console session may have dropped the roles
	out.Auditors = c.Auditors
	return out
}

// Refreshed is Latest with the register as it is stored now. Use it before a person reads tickets, because another process
// may have just passed their name on.
func (c *Config) Refreshed(ctx context.Context) (_ *Config, err error) {
	if c.registers != nil {
		err = c.registers.Refresh(ctx)
	}
	return c.Latest(), err
}

// Agreed is Latest for a change of a ticket, under its lock. It also returns [register.ErrDiffers] if this process differs
// from the register about one of the actors, or about a person on whom the ticket depends.
func (c *Config) Agreed(t approvals.Ticket, actors ...string) (*Config, error) {
	latest := c.Latest()
	if !latest.directory.Register.Differs() {
		return latest, nil
	}
	people := append([]string{t.OnBehalfOf}, actors...)
	if len(t.Plan.Stages) > 0 {
		people = slices.Concat(people, t.Plan.Excluded, c.directory.Owners[t.Caller])
	}
	for _, d := range slices.Concat(t.Decisions, t.Approvals()) {
		people = append(people, d.Person, d.For)
	}
	return latest, latest.directory.Register.Check(people...)
}

// AccountsOutdated reports whether a process with a newer configuration writes the register.
func (c *Config) AccountsOutdated() bool {
	return c.registers != nil && c.registers.Outdated.Load()
}

// CheckUnknown returns [register.ErrDiffers] if a newer configuration has a person whom this one does not know. who is a
// name, an address, a member ID, a personal key, or an issuer and an ID with a space between them.
func (c *Config) CheckUnknown(who string) error {
	if !c.AccountsOutdated() {
		return nil
	}
	return c.directory.Register.Check(who, keyAccount(sha256.Sum256([]byte(who))), register.Login.Account(who), register.Actor.Account(who),
		register.Address.Account(approvals.Address(who)), register.MemberID.Account(strings.ToUpper(who)))
}

// CarriedOver lists the people whom a new ticket must exclude if it continues another: as a call of that run, or as its change.
func (c *Config) CarriedOver(t approvals.Ticket) []string {
	out := slices.Clone(t.Plan.Excluded)
	for _, stored := range t.Plan.Excluded {
		for _, name := range c.directory.Register.Barred(stored, t.CreatedAt) {
			if _, known := c.directory.People[name]; known && !slices.Contains(out, name) {
				out = append(out, name)
			}
		}
	}
	return out
}
