package dev

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"text/template"

	"countersign/policy"
)

//go:embed dev.yaml
var configTemplate string

// generatedConfig is the configuration that the last start generated. A file that differs from it has been edited.
type generatedConfig struct {
	Text      string    `json:"text"`
	Addresses addresses `json:"addresses"`
}

// writePolicy writes the demo configuration to the data directory. It keeps a file that the user has edited.
func (d *demo) writePolicy() error {
	var b strings.Builder
	if err := template.Must(template.New("dev.yaml").Parse(configTemplate)).Execute(&b, d.addresses); err != nil {
		return err
	}
	generated, err := d.addFlags(b.String())
	if err != nil {
		return err
	}
	text, err := d.keepEdits(generated)
	if err != nil {
		return err
	}
	if err := replaceFile(d.configPath(), []byte(text)); err != nil {
		return err
	}
	record, _ := json.Marshal(generatedConfig{Text: generated, Addresses: d.addresses}) // strings always marshal
	return replaceFile(d.configPath()+".generated", record)
}

func replaceFile(path string, content []byte) error {
	if err := os.WriteFile(path+".new", content, 0o600); err != nil { //nolint:gosec // the user names the data directory
		return fmt.Errorf("write the demo configuration: %w", err)
	}
	return os.Rename(path+".new", path)
}

// demoPort matches the addresses that may differ between two starts.
var demoPort = regexp.MustCompile(`(127\.0\.0\.1|localhost):\d+`)

// keepEdits returns the edited configuration with this start's ports, or generated if there are no edits. With --fresh,
// or without a record of the last start, it moves a differing file to a backup.
func (d *demo) keepEdits(generated string) (string, error) {
	current, err := os.ReadFile(d.configPath())
	if errors.Is(err, os.ErrNotExist) {
		return generated, nil
	}
	if err != nil {
		return "", err
	}
	var last generatedConfig
	record, err := os.ReadFile(d.configPath() + ".generated")
	known := err == nil && json.Unmarshal(record, &last) == nil
	switch text := string(current); {
	case text == last.Text, !known && demoPort.ReplaceAllString(text, "") == demoPort.ReplaceAllString(generated, ""):
		return generated, nil
	case known && !d.fresh:
		return d.addFlags(movePorts(addKeys.Replace(text), last.Addresses, d.addresses))
	}
	d.backup = d.configPath() + ".before"
	return generated, os.Rename(d.configPath(), d.backup)
}

// addKeys gives bo and chen their keys in a configuration that an earlier version wrote.
var addKeys = strings.NewReplacer(
	"U02BO, email: bo@example.com}", "U02BO, email: bo@example.com, key_sha256: env:DEMO_APPROVER_KEY_SHA256}",
	"U02CHEN, email: chen@example.com}", "U02CHEN, email: chen@example.com, key_sha256: env:DEMO_OPERATOR_KEY_SHA256}",
)

// movePorts replaces the demo's own addresses, and leaves other local ones alone.
func movePorts(text string, from, to addresses) string {
	host := demoPort.FindString
	moved := map[string]string{
		from.Listen: to.Listen, host(from.Console): host(to.Console), host(from.Slack): host(to.Slack),
		host(from.Upstream): host(to.Upstream), host(from.Callback): host(to.Callback),
	}
	return demoPort.ReplaceAllStringFunc(text, func(old string) string {
		if address, ok := moved[old]; ok {
			return address
		}
		return old
	})
}

// addFlags adds what --upstream and --callback name to a configuration.
func (d *demo) addFlags(text string) (string, error) {
	text, err := d.addUpstream(text)
	if err != nil || d.app == nil {
		return text, err
	}
	// An entry that an earlier start wrote is replaced, because a test's receiver has a new port each time.
	before, after, found := strings.Cut(appOrigin.ReplaceAllString(text, "$1"), "origins: [")
	if !found {
		return "", fmt.Errorf("--callback: %s has no list origins. Add the receiver to the file yourself", d.configPath())
	}
	return before + "origins: [" + d.app.YAML() + ", " + after, nil
}

var appOrigin = regexp.MustCompile(`(origins: \[)\{origin: "[^"]*", verification: required(?:, verify: "[^"]*")?\}, `)

// addUpstream adds the API of --upstream and its starter rules to a configuration, unless it has them already.
func (d *demo) addUpstream(text string) (string, error) {
	if d.gated == nil {
		return text, nil
	}
	name := d.gated.Name
	if config, err := policy.ParseUnresolved(d.configPath(), []byte(text)); err == nil {
		if up, ok := config.Upstream(name); ok && strings.TrimRight(up.BaseURL.String(), "/") == d.gated.URL {
			return text, nil
		} else if ok {
			return "", fmt.Errorf("--upstream: %s already has an upstream %s with another URL. Choose another name, or edit the file", d.configPath(), name)
		}
	}
	rules := d.gated.Starter(name+"-", "[{name: security, need: [{from: [security], approvals: 1}]}]").Rules() + "\n"
	for after, addition := range map[string]string{"\nupstreams:\n": d.gated.YAML(), "\nrules:\n": rules, "\n    upstreams: [": fmt.Sprintf("%q, ", name)} {
		if !strings.Contains(text, after) {
			return "", fmt.Errorf("--upstream: %s has no line %q. Add the upstream to the file yourself", d.configPath(), strings.TrimSpace(after))
		}
		text = strings.Replace(text, after, after+addition, 1)
	}
	return text, nil
}

// announceUpstream prints how to call the API of --upstream.
func (d *demo) announceUpstream(w io.Writer) {
	_, _ = fmt.Fprintf(w, "\n# your API, %s: bo or chen approves each call, except the reads of an API with a preset\ncurl -i %s/proxy/%s/PATH -H 'Authorization: Bearer %s'\n",
		d.gated.URL, d.addresses.API, d.gated.Name, d.secrets.APIKey)
}
