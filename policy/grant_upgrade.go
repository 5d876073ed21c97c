package policy

import "slices"

// oldDigest returns the digest that a build of schema 50 gave this configuration. A grant from that build holds only
// while its policy is unchanged, and the defaults that presets and previews have gained since are no change of it. The aws
// preset is not covered, so with one of those the digests differ and such grants end.
func (c *Config) oldDigest() string {
	if !slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Grants != nil }) {
		return ""
	}
	without := func(list []string, name string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return s == name })
	}
	old := *c
	old.Upstreams = slices.Clone(c.Upstreams)
	for i, u := range old.Upstreams {
		s := u.settings()
		if u.Preset != "" {
			s.RequestHeaders = without(s.RequestHeaders, "git-protocol")
		}
		if u.Preset == "gitlab" {
			s.KeyFrom = without(s.KeyFrom, "basic")
		}
		old.Upstreams[i].Digest = u.digestWith(s)
	}
	old.Rules = slices.Clone(c.Rules)
	for i, r := range old.Rules {
		if r.Preview != nil {
			preview := *r.Preview
			preview.FullViewOnly = false
			old.Rules[i].Preview = &preview
		}
	}
	return old.digest()
}
