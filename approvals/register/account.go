package register

import (
	"slices"
	"strings"

	"countersign/approvals/extid"
)

// Kind is a kind of account.
type Kind string

// The kinds of account. An Address belongs to one entry, but several entries can share a Mailbox.
const (
	MemberID Kind = extid.Slack
	Key      Kind = "key"
	Login    Kind = "login"
	Actor    Kind = "actor"
	Address  Kind = "address"
	Mailbox  Kind = "mailbox"
)

// Account returns the account of this kind with an ID, or "" without an ID. A Slack account is also the stored name of a
// person who is not listed.
func (k Kind) Account(id string) string {
	if id == "" {
		return ""
	}
	return string(k) + ":" + id
}

func kindOf(account string) Kind {
	kind, _, found := strings.Cut(account, ":")
	if !found {
		return ""
	}
	return Kind(kind)
}

func idOf(account string) string {
	_, id, _ := strings.Cut(account, ":")
	return id
}

// only returns the accounts of some kinds.
func only(accounts []string, kinds ...Kind) []string {
	return filter(accounts, func(account string) bool { return slices.Contains(kinds, kindOf(account)) })
}

// without returns the accounts that are not among others.
func without(accounts, others []string) []string {
	return filter(accounts, func(account string) bool { return !slices.Contains(others, account) })
}

// filter returns the distinct accounts that pass a test, in their order. It leaves out "".
func filter(accounts []string, keep func(string) bool) (out []string) {
	for _, account := range accounts {
		if account != "" && keep(account) && !slices.Contains(out, account) {
			out = append(out, account)
		}
	}
	return out
}

// sorted returns the distinct accounts in order.
func sorted(accounts []string) []string {
	out := without(accounts, nil)
	slices.Sort(out)
	return out
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(account string) bool { return slices.Contains(b, account) })
}
