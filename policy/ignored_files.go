package policy

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

var (
	// companionStart finds the key that marks a policy test or a Slack manifest, and companionKey any of their keys.
	companionStart = regexp.MustCompile(`(?m)^(cases|display_information):`)
	companionKey   = regexp.MustCompile(`^(cases|usergroups|x-[\w-]+|_metadata|display_information|features|oauth_config|settings):`)
)

// isCompanion reports whether a file is a policy test or a Slack manifest, which init writes beside the configuration.
// A file with any other key or a second document is not: skipping it could skip a rule.
func isCompanion(f configFile) bool {
	text := strings.ReplaceAll(yamlfile.PlainText(f.content), "\r", "\n")
	started := false
	for line := range strings.Lines(text) {
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == "" || trimmed[0] == '#' || trimmed == "---" && !started:
		case companionKey.MatchString(line):
			started = true
		case !started || line[0] != ' ' && !strings.HasPrefix(line, "- "):
			return false
		}
	}
	return companionStart.MatchString(text)
}

// checkSkipped reports an entry of the configuration directory that holds configuration but is not read. A skipped rule
// could be the one that denies.
func (d *decoder) checkSkipped(path string) {
	at := func(path string) yamlfile.Pos { return yamlfile.Pos{Src: yamlfile.NewSource(path, "")} }
	switch {
	case isHidden(path):
		if hasYAMLName(path) && looksLikeConfig(path) {
			d.Problem(at(path), "remove the dot from its name, or move it away", "the file looks like configuration, but hidden files are not read")
		}
	case hasYAMLName(path):
		d.Problem(at(path), "rename it to .yaml, or move it away", "only *.yaml files are read, so this file would be skipped")
	case looksLikeConfig(path):
		d.Problem(at(path), "rename it to .yaml, or move it away", "the file looks like configuration, but only *.yaml files are read")
	default:
		if found := findConfig(path); found != "" {
			d.Problem(at(found), "move it up into the configuration's directory, or move its directory away",
				"the file looks like configuration, but subdirectories are not read")
		}
	}
}

// maxSearched bounds the entries that findConfig looks at, because links can form a cycle.
const maxSearched = 2000

// findConfig returns a file below dir that looks like configuration, or "". It searches the upper levels first.
func findConfig(dir string) string {
	queue := []string{dir}
	for i := 0; i < min(len(queue), maxSearched); i++ {
		path := queue[i]
		if looksLikeConfig(path) {
			return path
		}
		entries, _ := os.ReadDir(path) // none, unless it is a readable directory
		ofPostgres := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == "PG_VERSION" })
		if ofPostgres || filepath.Base(path) == "node_modules" {
			continue
		}
		for _, e := range entries {
			if !isHidden(e.Name()) {
				queue = append(queue, filepath.Join(path, e.Name()))
			}
		}
	}
	return ""
}

func isHidden(path string) bool { return strings.HasPrefix(filepath.Base(path), ".") }

func hasYAMLName(path string) bool {
	ext := strings.ToLower(filepath.Ext(path))
	return ext == ".yaml" || ext == ".yml"
}

var (
	// setAside matches the names of backups, templates, documentation and logs, such as rules.yaml.2027 or rules.bak.
	setAside = regexp.MustCompile(`(?i)(\.ya?ml[._-].+|[~#]|\.(bak|backup|old|orig|save|tmp|disabled|example|sample|tmpl|tpl|j2|md|rst|log|jsonl|dump|tar))$`)
	// savedAsText matches the extensions that an editor or a download adds, as in rules.yaml.txt.
	savedAsText = regexp.MustCompile(`(?i)\.(txt|json[c5]?|conf|cfg|ya?ml)$`)
	// keyLine finds the indentation and the first key of a line of YAML, JSON or TOML.
	keyLine = regexp.MustCompile(`^([\s{\[-]*)["']?([\w$-]+)["']?\s*[:=\]]`)
	// keylessLine matches a line that can come before the first key.
	keylessLine = regexp.MustCompile(`^\s*(#|//|/?\*|%|---|[{\[]?\s*$)`)
	// foreignKey marks the files of Kubernetes, Prometheus, OpenAPI and linters, which also have rules or groups.
	foreignKey = regexp.MustCompile(`(?m)^[\s-]*"?(apiVersion|expr|openapi|swagger|extends)"?\s*:`)
	// ruleField marks a rule.
	ruleField = regexp.MustCompile(`\b(match|action|stages)["']?\s*[:=]|\[\[rules|rules"?:\s*\[\]`)
)

// looksLikeConfig reports whether a file has rules, or mostly sections of a configuration.
func looksLikeConfig(path string) bool {
	if setAside.MatchString(filepath.Base(path)) && !savedAsText.MatchString(path) {
		return false
	}
	content, err := yamlfile.ReadFile(path)
	if err != nil {
		return false
	}
	text := strings.ReplaceAll(yamlfile.PlainText(content), "\r", "\n")
	keys := topKeys(text, savedAsText.MatchString(path))
	if len(keys) == 0 || foreignKey.MatchString(text) {
		return false
	}
	known, sections, hasRule := sectionNames(), 0, ruleField.MatchString(text)
	for _, key := range keys {
		if slices.Contains(known, key) && key != "rules" { // linters have rules too
			sections++
		}
	}
	listsRules := hasRule && (slices.Contains(keys, "name") || slices.Contains(keys, "rules"))
	return listsRules || 2*sections > len(keys)
}

// sectionNames asks the decoder which sections a configuration can have.
func sectionNames() (names []string) {
	d := newDecoder(nil)
	d.Observe = func(_ []string, known yamlfile.Fields) { names = slices.Collect(maps.Keys(known)) }
	d.top(&ast.MappingNode{})
	return names
}

// topKeys returns the top-level keys of a text, which need not parse. Unless lenient is set, a text that starts with
// anything but a key has none. That leaves out scripts and archives.
func topKeys(text string, lenient bool) (keys []string) {
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &object) == nil {
		return slices.Collect(maps.Keys(object))
	}
	indent := -1
	for line := range strings.Lines(text) {
		m := keyLine.FindStringSubmatch(line)
		switch {
		case m == nil && indent < 0 && !lenient && !keylessLine.MatchString(line):
			return nil
		case m != nil && (indent < 0 || len(m[1]) <= indent):
			indent = len(m[1])
			if !strings.HasPrefix(m[2], "x-") {
				keys = append(keys, m[2])
			}
		}
	}
	return keys
}
