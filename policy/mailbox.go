package policy

import (
	"strings"

	"countersign/approvals"
)

// mailbox returns the mailbox that an address delivers to. One person can make any number of addresses for it: by adding
// +tag before the @, and at Gmail by adding dots. A text that is no address is only put in lower case.
//
// Use it to find second accounts, never to identify a person: on some servers, ana+x is not ana's.
func mailbox(address string) string {
	address = approvals.Address(address)
	at := strings.LastIndexByte(address, '@')
	if at < 0 {
		return address
	}
	local, domain := address[:at], strings.TrimSuffix(address[at+1:], ".")
	if plus := strings.IndexByte(local, '+'); plus > 0 {
		local = local[:plus]
	}
	if domain == "gmail.com" || domain == "googlemail.com" {
		local, domain = strings.ReplaceAll(local, ".", ""), "gmail.com"
	}
	return local + "@" + domain
}

// checkMailboxes warns of two listed people whose addresses deliver to one mailbox.
func (d *decoder) checkMailboxes() {
	type holder struct{ name, address string }
	holders := make(map[string]holder)
	for _, p := range d.draft.people {
		for _, w := range p.email {
			switch first, taken := holders[mailbox(w.Text)]; {
			case !taken:
				holders[mailbox(w.Text)] = holder{p.name.Text, w.Text}
			case first.name != p.name.Text && !strings.EqualFold(first.address, w.Text): // an equal address is an error
				d.Warn(w.At, "if they are one person, list both addresses under one name",
					"%q and %q have the same mailbox, but count as two people: each can approve the other's calls", first.name, p.name.Text)
			}
		}
	}
}
