package editcost

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"countersign/policy"
)

// uniqueRule has the settings of a rule that decide which calls collide.
type uniqueRule struct {
	Name   string
	Match  any
	Unique struct {
		Kind string
		By   []string
	}
}

func uniqueRules(settings []byte) []uniqueRule {
	var decoded struct{ Rules []uniqueRule }
	_ = json.Unmarshal(settings, &decoded) // a version that is not stored has no rules to compare
	return slices.DeleteFunc(decoded.Rules, func(r uniqueRule) bool { return r.Unique.Kind == "" })
}

// Unique returns a warning for each rule with unique that an edit changes or removes. before is from [policy.Config.Settings].
func Unique(before []byte, next *policy.Config) (out []Warning) {
	rules := uniqueRules(next.Settings(nil))
	for _, was := range uniqueRules(before) {
		sameValues := func(r uniqueRule) bool { return reflect.DeepEqual(r.Unique, was.Unique) }
		sameCalls := func(r uniqueRule) bool { return sameValues(r) && reflect.DeepEqual(r.Match, was.Match) }
		switch {
		case !slices.ContainsFunc(rules, sameValues):
			out = append(out, Warning{
				fmt.Sprintf("the unique of rule %s is changed or removed, so duplicates of its earlier calls may be sent", was.Name),
				fmt.Sprintf("keep a rule with kind: %s and by: [%s], in this order", was.Unique.Kind, strings.Join(was.Unique.By, ", ")),
			})
		case !slices.ContainsFunc(rules, sameCalls):
			out = append(out, Warning{
				fmt.Sprintf("the match of rule %s is changed or removed, and its unique does not check a call that no longer matches", was.Name),
				"try such a call with countersign policy explain",
			})
		}
	}
	return out
}
