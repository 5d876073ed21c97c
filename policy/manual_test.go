package policy_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"countersign/policy"
)

// TestManualConfigurationLoads loads every YAML block of the README and the manual. Most blocks are excerpts, so the
// test adds the people, callers, upstreams and rules that they name. A warning fails too, as it does with --strict.
func TestManualConfigurationLoads(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../docs/*.md")
	require.NoError(t, err)
	reference, err := filepath.Glob("../docs/reference/*.md")
	require.NoError(t, err)
	pages = append(pages, reference...)
	fields := readKnownFields(t)
	count := 0
	for _, page := range append(pages, "../README.md") {
		text, err := os.ReadFile(page) //nolint:gosec // a page of the manual
		require.NoError(t, err)
		for _, block := range yamlBlocks(string(text)) {
			count++
			t.Run(fmt.Sprintf("%s:%d", filepath.Base(page), block.line), func(t *testing.T) {
				t.Parallel()
				require.NoError(t, loadExcerpt(t, fields, block.text))
			})
		}
	}
	require.Greater(t, count, 30)
}

func TestManualConfigurationCheckRejectsMistakes(t *testing.T) {
	t.Parallel()
	fields := readKnownFields(t)
	for text, want := range map[string]string{
		"colour: blue\n":                     "neither configuration nor",
		"- {name: a}\n":                      "neither configuration nor",
		"server: {trusted_proxies: [ten]}\n": "ten",
		"cases: [{nmae: a}]\n":               "nmae", //nolint:misspell // a deliberate typo
		"grants: {max_calls: 5}\n":           "max_duration",
		"match: {when: 'bdy.amount > 1'}\n":  "bdy",
		"summary: {title: '${body.id}'}\n":   "warning",
	} {
		require.ErrorContains(t, loadExcerpt(t, fields, text), want, text)
	}
}

// yamlBlock is a fenced block, without the indentation of its fence.
type yamlBlock struct {
	line int
	text string
}

var yamlFence = regexp.MustCompile("(?ms)^( *)```ya?ml\n(.*?)^ *```")

func yamlBlocks(page string) (blocks []yamlBlock) {
	for _, at := range yamlFence.FindAllStringSubmatchIndex(page, -1) {
		indent, body := page[at[2]:at[3]], page[at[4]:at[5]]
		blocks = append(blocks, yamlBlock{
			line: strings.Count(page[:at[0]], "\n") + 1,
			text: strings.ReplaceAll("\n"+body, "\n"+indent, "\n")[1:],
		})
	}
	return blocks
}

// knownFields holds the field names by which an excerpt is recognized.
type knownFields struct{ sections, rule, upstream []string }

// readKnownFields takes the names from the complete example, which has every field.
func readKnownFields(t *testing.T) knownFields {
	t.Helper()
	_, text := complete(t)
	var example map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(text), &example))
	return knownFields{sections: yamlKeys(example), rule: yamlKeys(example["rules"]), upstream: yamlKeys(example["upstreams"])}
}

// loadExcerpt returns the problems of one block.
func loadExcerpt(t *testing.T, fields knownFields, text string) error {
	t.Helper()
	var value any
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		return err
	}
	keys := yamlKeys(value)
	has := func(key string) bool { return slices.Contains(keys, key) }
	only := func(known []string) bool {
		return !slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(known, key) && !strings.HasPrefix(key, "x-") })
	}
	_, isList := value.([]any)
	switch {
	case has("on") && has("jobs"): // a GitHub Actions workflow
		return nil
	case has("cases"):
		_, err := policy.ParseFixture("excerpt.yaml", []byte(text))
		return err
	case isList && has("match"):
		text = "rules:\n" + text
	case isList && has("base_url"):
		text = "upstreams:\n" + text
	case !isList && only(fields.sections):
	case !isList && only(fields.rule):
		defaults := map[string]string{"name": "excerpt", "match": "{}"}
		if !has("action") {
			defaults["stages"] = "[{name: review, need: [{from: [reviewers], approvals: 1}]}]"
		}
		text = asListItem("rules", text, keys, defaults)
	case !isList && only(fields.upstream):
		text = asListItem("upstreams", text, keys, map[string]string{"name": "excerpt", "base_url": "https://excerpt.example.com"})
	default:
		return fmt.Errorf("a block with the keys %v is neither configuration nor a known other format", keys)
	}
	return loadCompleted(t, text)
}

// asListItem turns some fields of a rule or an upstream into a section. It adds the defaults that keys lacks.
func asListItem(section, text string, keys []string, defaults map[string]string) string {
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		if !slices.Contains(keys, key) {
			text += indent + key + ": " + defaults[key] + "\n"
		}
	}
	return section + ":\n-" + strings.ReplaceAll("\n"+text, "\n", "\n  ") + "\n"
}

// loadCompleted loads a directory with the excerpt as it is written, and a second file with all that it lacks.
func loadCompleted(t *testing.T, text string) error {
	t.Helper()
	var excerpt map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(text), &excerpt))
	missing := missingSections(excerpt)
	if strings.Contains(text, "unique:") { // such a rule needs an operator
		missing["operators"] = []string{"reviewers"}
	}
	rest, err := yaml.Marshal(missing)
	require.NoError(t, err)
	openAPI, err := os.ReadFile("testdata/crm.openapi.json")
	require.NoError(t, err)
	dir := t.TempDir()
	for name, content := range map[string][]byte{"excerpt.yaml": []byte(text), "rest.yaml": rest, "crm.openapi.json": openAPI} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	c, err := policy.LoadUnresolved(dir)
	if err != nil {
		return err
	}
	if warnings := c.Warnings(); len(warnings) > 0 {
		return fmt.Errorf("warning: %w", warnings)
	}
	return nil
}

// excerptUpstreams has the settings of the upstreams that the manual's rules name without defining them.
var excerptUpstreams = map[string]map[string]any{
	"cluster":  {"preset": "kubernetes"},
	"dynamodb": {"preset": "aws", "base_url": "https://dynamodb.eu-west-1.amazonaws.com"},
	"github":   {"preset": "github"},
	"s3":       {"preset": "aws", "base_url": "https://s3.eu-west-1.amazonaws.com"},
	"stripe":   {"preset": "stripe"},
}

// missingSections defines what an excerpt names but does not define, and the sections that are required.
func missingSections(excerpt map[string]any) map[string]any {
	type object = map[string]any
	lists := map[string][]object{}
	policies := []any{excerpt["rules"], excerpt["runs"], excerpt["forms"]}
	missing := func(section string, names ...string) []string {
		defined := definedNames(excerpt[section])
		slices.Sort(names)
		return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(defined, name) })
	}
	addPerson := func(name string) {
		id := fmt.Sprintf("U0%06d", len(lists["people"]))
		lists["people"] = append(lists["people"], object{"name": name, "slack": id, "email": name + "@example.com"})
	}

	for _, name := range missing("people", yamlStrings(excerpt, "members", "owners", "delegate")...) {
		addPerson(name)
	}
	people := append(definedNames(excerpt["people"]), yamlStrings(excerpt, "members", "owners", "delegate")...)
	for _, name := range missing("groups", append(yamlStrings(policies, "from", "to", "for"), "reviewers")...) {
		if slices.Contains(people, name) || name == "requester:manager" {
			continue
		}
		members := []string{name + "-1", name + "-2", name + "-3"}
		for _, member := range members {
			addPerson(member)
		}
		lists["groups"] = append(lists["groups"], object{"name": name, "members": members})
	}

	upstreams := append(yamlStrings(excerpt, "upstream"), yamlStrings(excerpt["callers"], "upstreams")...)
	upstreams = missing("upstreams", append(upstreams, "other")...)
	for _, name := range upstreams {
		upstream := object{"name": name, "base_url": "https://" + name + ".example.com"}
		maps.Copy(upstream, excerptUpstreams[name])
		lists["upstreams"] = append(lists["upstreams"], upstream)
	}
	upstreams = append(upstreams, definedNames(excerpt["upstreams"])...)
	for i, name := range missing("callers", append(yamlStrings(policies, "caller", "callers"), "other-bot")...) {
		lists["callers"] = append(lists["callers"], object{"name": name, "key_sha256": fmt.Sprintf("env:KEY_%d", i), "upstreams": upstreams})
	}

	var stages any = []object{{"name": "review", "need": []object{{"from": "reviewers", "approvals": 1}}}}
	if runs, ok := excerpt["runs"].([]any); ok && len(runs) > 0 {
		run, _ := runs[0].(object)
		stages = run["stages"] // a run must need at least the approvals of the rules that it covers
	}
	rules := missing("rules", yamlStrings(policies, "covers")...)
	if excerpt["rules"] == nil {
		rules = append(rules, "other-rule")
	}
	for _, name := range rules {
		lists["rules"] = append(lists["rules"], object{"name": name, "match": object{"path": "/" + name}, "stages": stages})
	}

	sections := object{
		"server": object{"public_url": "https://countersign.example.com"},
		"slack": object{
			"bot_token": "env:SLACK_BOT_TOKEN", "signing_secrets": "env:SLACK_SIGNING_SECRET",
			"app_id": "A0123456", "team_ids": "T0123456", "channel": "C0123456",
		},
	}
	maps.DeleteFunc(sections, func(name string, _ any) bool { return excerpt[name] != nil })
	for name, list := range lists {
		sections[name] = list
	}
	return sections
}

// definedNames returns the names of a section's items.
func definedNames(section any) (names []string) {
	items, _ := section.([]any)
	for _, item := range items {
		if fields, ok := item.(map[string]any); ok {
			names = append(names, fmt.Sprint(fields["name"]))
		}
	}
	return names
}

// yamlKeys returns the keys of a mapping, or those of the mappings in a list.
func yamlKeys(value any) (keys []string) {
	switch value := value.(type) {
	case map[string]any:
		return slices.Sorted(maps.Keys(value))
	case []any:
		for _, item := range value {
			keys = append(keys, yamlKeys(item)...)
		}
	}
	return keys
}

// yamlStrings returns the strings that the given keys hold, alone or in a list, at any depth of a value.
func yamlStrings(value any, keys ...string) (found []string) {
	var walk func(value any, wanted bool)
	walk = func(value any, wanted bool) {
		switch value := value.(type) {
		case string:
			if wanted {
				found = append(found, value)
			}
		case []any:
			for _, item := range value {
				walk(item, wanted)
			}
		case map[string]any:
			for key, item := range value {
				walk(item, slices.Contains(keys, key))
			}
		}
	}
	walk(value, false)
	return found
}
