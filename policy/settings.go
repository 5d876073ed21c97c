package policy

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"countersign/approvals"
)

// FingerprintField is the field of [Config.Settings] that stands for the value of a secret or a key.
const FingerprintField = "fingerprint"

// Settings returns the settings in force as canonical JSON, for the history of the configuration. It leaves out the
// sections that describe one process: server, database, encryption, audit and operations.
//
// Defaults are filled in, and settings that are off are left out. A field is named after its Go field, unless settingNames
// has another name, so a new field needs no code here. The result has no secret: a fingerprint, made with key, replaces each.
func (c *Config) Settings(key []byte) []byte {
	e := settingsEncoder{key: key, fields: make(map[reflect.Type][]settingField)}
	text, err := json.Marshal(e.value(reflect.ValueOf(settings{
		Revision: c.Revision, Rules: c.Rules, Runs: c.Runs, Forms: c.Forms, Delegates: c.Delegates,
		People:    sortedBy(c.personSettings(), func(p personSettings) string { return p.Name }),
		Groups:    sortedBy(c.Groups, func(g Group) string { return g.Name }),
		Callers:   sortedBy(c.Callers, func(c Caller) string { return c.Name }),
		Upstreams: sortedBy(c.Upstreams, func(u Upstream) string { return u.Name }),
		Logins:    sortedBy(c.logins, func(l Login) string { return l.Issuer }),
		Operators: sorted(c.Operators), Auditors: sorted(c.Auditors),
		Signing: c.Signing, Slack: c.Slack, PagerDuty: c.PagerDuty, SMTP: c.SMTP, Egress: c.Egress,
	})))
	if err != nil {
		panic(err) // the encoder returns only JSON values
	}
	return text
}

type settings struct {
	Revision            string
	Rules               []Rule
	Runs                []Run
	Forms               []Form
	People              []personSettings
	Delegates           map[string]string
	Groups              []Group
	Callers             []Caller
	Upstreams           []Upstream
	Logins              []Login
	Operators, Auditors []string
	Signing             Signing
	Slack               Slack
	PagerDuty           PagerDuty
	SMTP                SMTP
	Egress              Egress
}

// personSettings is a person with the settings that [approvals.Person] does not hold.
type personSettings struct {
	approvals.Person
	Away  approvals.Absence
	Login []string
	Keys  []CallerKey
}

func (c *Config) personSettings() []personSettings {
	out := make([]personSettings, len(c.People))
	for i, p := range c.People {
		out[i] = personSettings{Person: p, Away: c.directory.Away[p.Name]}
	}
	for a, i := range c.byAccount {
		out[i].Login = append(out[i].Login, a.issuer+" "+a.subject)
	}
	for _, held := range c.byPersonKey {
		out[held.index].Keys = append(out[held.index].Keys, held.key)
	}
	for i := range out {
		p := &out[i]
		slices.Sort(p.Login)
		p.Keys = sortedBy(p.Keys, func(k CallerKey) string { return k.Name })
		p.Accounts = slices.DeleteFunc(slices.Clone(p.Accounts), func(a string) bool { // Login has the subjects
			return slices.ContainsFunc(p.Login, func(login string) bool { return strings.HasSuffix(login, " "+a) })
		})
	}
	return out
}

func sortedBy[T any](items []T, name func(T) string) []T {
	return slices.SortedFunc(slices.Values(items), func(a, b T) int { return cmp.Compare(name(a), name(b)) })
}
