package policy

import (
	"encoding/hex"
	"slices"
	"time"

	"countersign/approvals"
)

// PersonalKeys returns the SHA-256, in hex, of each unexpired personal key, by its holder's name.
func (c *Config) PersonalKeys(now time.Time) map[string][]string {
	out := map[string][]string{}
	for hash, held := range c.byPersonKey {
		if name := c.People[held.index].Name; held.key.live(now) {
			out[name] = append(out[name], hex.EncodeToString(hash[:]))
		}
	}
	return out
}

// HasLogin reports whether an identity provider's account can be matched to a person, by subject or by e-mail address.
func (c *Config) HasLogin(p approvals.Person) bool {
	return len(c.pinned[p.Name]) > 0 || p.Email != "" && slices.ContainsFunc(c.logins, func(l Login) bool { return l.Email })
}
