package editcost

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"countersign/db"
	"countersign/db/reports"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// uniqueRule has the settings of a rule that decide which calls collide.
type uniqueRule struct {
	Name   string
	Match  any
	Unique struct {
		Kind string
		By   []string
		For  any
	}
}

func uniqueRules(settings []byte) []uniqueRule {
	var decoded struct{ Rules []uniqueRule }
	_ = json.Unmarshal(settings, &decoded) // a version that is not stored has no rules to compare
	return slices.DeleteFunc(decoded.Rules, func(r uniqueRule) bool { return r.Unique.Kind == "" })
}

// SettingsInForce returns the settings of the configuration that was loaded last, or nil.
func SettingsInForce(ctx context.Context, history reports.ConfigHistory) ([]byte, error) {
	loads, err := history.Loads(ctx)
	if err != nil || len(loads) == 0 {
		return nil, err
	}
	return history.Settings(ctx, loads[len(loads)-1].Version)
}

// Unique says what the rules with unique do not cover after an edit. before is from [policy.Config.Settings].
func Unique(ctx context.Context, store *db.Store, before []byte, next *policy.Config) []Warning {
	earlier, rules := uniqueRules(before), uniqueRules(next.Settings(nil))
	out := droppedRules(earlier, rules)
	for _, r := range rules {
		if !slices.ContainsFunc(earlier, func(was uniqueRule) bool { return r.sameCalls(was) && r.Unique.For == was.Unique.For }) {
			out = append(out, missedTickets(ctx, store, next, r.Name, slices.ContainsFunc(earlier, r.sameCalls))...)
		}
	}
	return out
}

func (r uniqueRule) sameValues(other uniqueRule) bool {
	return r.Unique.Kind == other.Unique.Kind && slices.Equal(r.Unique.By, other.Unique.By)
}

func (r uniqueRule) sameCalls(other uniqueRule) bool {
	return r.sameValues(other) && reflect.DeepEqual(r.Match, other.Match)
}

// droppedRules returns a warning for each earlier rule that is changed or removed.
func droppedRules(earlier, rules []uniqueRule) (out []Warning) {
	for _, was := range earlier {
		switch {
		case !slices.ContainsFunc(rules, was.sameValues):
			out = append(out, Warning{
				fmt.Sprintf("the unique of rule %s is changed or removed, so duplicates of its earlier calls may be sent", was.Name),
				fmt.Sprintf("to cover those calls, keep a rule with kind: %s and by: [%s], in this order", was.Unique.Kind, strings.Join(was.Unique.By, ", ")),
			})
		case !slices.ContainsFunc(rules, was.sameCalls):
			out = append(out, Warning{
				fmt.Sprintf("the match of rule %s is changed or removed, and its unique does not check a call that no longer matches", was.Name),
				"try such a call with countersign policy explain",
			})
		}
	}
	return out
}

// missedTickets returns the warning for a new or changed rule, unless it misses no earlier ticket. onlyFor means that
// nothing but its time has changed.
func missedTickets(ctx context.Context, store *db.Store, config *policy.Config, name string, onlyFor bool) []Warning {
	i := slices.IndexFunc(config.Rules, func(r policy.Rule) bool { return r.Name == name })
	n, err := store.MissedByUnique(ctx, config, i)
	count := plural.Count(n, "earlier ticket", "earlier tickets")
	switch match := config.Rules[i].Match; {
	case err != nil:
		count = fmt.Sprintf("earlier tickets, which could not be counted (%v)", err)
	case n == 0:
		return nil
	case match.When != "" || len(match.Operations) > 0 || match.Reads != nil:
		count = "up to " + count
	}
	effect := ", so such a call can be sent again"
	if onlyFor {
		effect = " for its whole time, because a longer time applies only to new tickets"
	}
	return []Warning{{
		fmt.Sprintf("the new or changed unique of rule %s does not cover %s%s", name, count, effect),
		"check new calls against the upstream's records, for as long as the rule keeps a value",
	}}
}
