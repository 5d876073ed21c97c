package policy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"countersign/policy/internal/yamlfile"
)

var (
	// configExtensions are those under which a configuration is saved by mistake. Backups and
	// documentation are not among them.
	configExtensions = []string{"", ".json", ".jsonc", ".json5", ".txt", ".conf", ".cfg", ".yaml", ".yml"}
	// sectionStart finds a section of the configuration in YAML or JSON.
	sectionStart = regexp.MustCompile(`(?m)(^|")(rules|callers|people|delegates|groups|upstreams|logins|operators|auditors|server|slack|egress|database|encryption|audit|operations|signing)"?\s*:`)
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

// warnIgnored warns about an entry of the configuration directory that holds configuration but
// is not read. Other files, such as a keyset, are not mentioned.
func (d *decoder) warnIgnored(path string) {
	at := yamlfile.Pos{Src: yamlfile.NewSource(path, "")}
	if looksLikeConfig(path) {
		d.Warn(at, "rename it to .yaml, or move it away", "the file looks like configuration, but only *.yaml files are read")
		return
	}
	entries, _ := os.ReadDir(path) // none, unless it is a readable directory
	if slices.ContainsFunc(entries[:min(len(entries), maxFiles)], func(e os.DirEntry) bool { return looksLikeConfig(filepath.Join(path, e.Name())) }) {
		d.Warn(at, "move its files up one level, or move it away", "the directory holds configuration, but subdirectories are not read")
	}
}

func looksLikeConfig(path string) bool {
	if !slices.Contains(configExtensions, strings.ToLower(filepath.Ext(path))) {
		return false
	}
	content, err := yamlfile.ReadFile(path)
	return err == nil && sectionStart.MatchString(yamlfile.PlainText(content))
}
