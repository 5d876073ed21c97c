package policy

import (
	"slices"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals/extid"
	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// delegateDraft is an entry of delegates. person is a name or a member ID.
type delegateDraft struct{ person, delegate yamlfile.Word }

// delegates decodes who stands in for the people who enter their own absence.
func (d *decoder) delegates(n ast.Node) {
	d.Mapping(n, func(key string, at yamlfile.Pos, value ast.Node) {
		person, _ := extid.Account(key) // a listed name stays as it is
		pair := delegateDraft{person: yamlfile.Word{Text: person, At: at}}
		d.Label = "the delegate of " + phrase.Shorten(key)
		d.Word(&pair.delegate)(value)
		if pair.delegate.Text != "" {
			d.draft.delegates = append(d.draft.delegates, pair)
		}
	})
}

// checkDelegates checks that each person has one delegate, who is another listed person. Two people may stand in for each
// other, because these delegates form no chain.
func (d *decoder) checkDelegates() {
	people, seen := d.personNames(), make(map[string]yamlfile.Word)
	for _, pair := range d.draft.delegates {
		person := d.personOfKey(pair.person, people)
		d.isListedDelegate(pair.delegate, people)
		if first, twice := seen[person]; twice {
			d.Problem(pair.person.At, "", "%q already has a delegate in %s, line %d", phrase.Shorten(person), first.At.Src.Name, first.At.Line)
		}
		seen[person] = pair.person
		if person == pair.delegate.Text {
			d.Problem(pair.delegate.At, "", "%q cannot be their own delegate", person)
		}
	}
}

// adviseOnDelegates advises on delegates in a configuration without Slack.
func (d *decoder) adviseOnDelegates(c *Config) Problems {
	if len(d.draft.delegates) == 0 || c.Slack.Configured() {
		return nil
	}
	return Problems{yamlfile.Advice(d.draft.delegates[0].person.At, "use away under people", "delegates has no effect without Slack, where people enter their absence")}
}

// personOfKey checks a key of delegates. It returns the name of its listed person, or else the key.
func (d *decoder) personOfKey(key yamlfile.Word, people []string) string {
	switch {
	case slices.Contains(people, key.Text):
	case config.UserPattern.MatchString(key.Text):
		for _, p := range d.draft.people {
			if slices.Contains(yamlfile.Texts(p.slack), key.Text) {
				return p.name.Text
			}
		}
	case slices.Contains(d.groupNames(), key.Text):
		d.isPerson(key, people, "give each member a delegate")
	default:
		hint := phrase.DidYouMean(key.Text, people)
		if hint == "" {
			hint = "use a name under people, or a Slack member ID such as U0123ABCD"
		}
		d.Problem(key.At, hint, "unknown person %q", phrase.Shorten(key.Text))
	}
	return key.Text
}

func (d *decoder) isListedDelegate(delegate yamlfile.Word, people []string) {
	if config.UserPattern.MatchString(delegate.Text) && !slices.Contains(people, delegate.Text) {
		d.Problem(delegate.At, "list them under people, and use that name", "a delegate is a name under people, not a member ID")
		return
	}
	d.isPerson(delegate, people, "a delegate is one person")
}

// delegatesByKey returns [Config.Delegates].
func (d *decoder) delegatesByKey() map[string]string {
	if len(d.draft.delegates) == 0 {
		return nil
	}
	out := make(map[string]string, len(d.draft.delegates))
	for _, pair := range d.draft.delegates {
		out[pair.person.Text] = pair.delegate.Text
	}
	return out
}
