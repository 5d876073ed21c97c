package preset

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

// Starter writes the first policy for an upstream, as parts of YAML files. Reads pass, unless they are known to
// return a secret or belong to an unknown API or an AWS service that was not checked. Everything else asks.
type Starter struct {
	// Caller makes the calls of the test cases. Empty: "caller".
	Caller string
	// Preset is the upstream's preset, and Service its AWS signing name.
	Preset, Service string
	Upstream        string
	// Prefix starts the name of each rule.
	Prefix string
	// Stages is the YAML of the stages of each rule that asks, on one line.
	Stages string
	// More holds further rules. They come before the last one, which matches every call.
	More string
}

//go:embed starter.yaml.tmpl
var starterText string

// Settings returns the lines to add to the upstream's entry, indented by four spaces.
func (s Starter) Settings() string { return s.render("settings") }

// Rules returns entries for the section rules, indented by two spaces.
func (s Starter) Rules() string { return s.render("rules") }

// Cases returns entries for the cases of a policy test, indented by two spaces.
func (s Starter) Cases() string { return s.render("cases") }

func (s Starter) render(part string) string {
	var out strings.Builder
	protocols := awsProtocols()[s.Service]
	t := template.Must(template.New("").Funcs(template.FuncMap{
		"quote": strconv.Quote, "secretReads": s.secretReads,
		"name":      func(name string) string { return strconv.Quote(s.Prefix + name) },
		"json":      func() bool { return protocols&awsJSON != 0 },
		"query":     func() bool { return protocols&awsQuery != 0 },
		"throttles": func() bool { return KnowsThrottling(s.Preset) },
		"unchecked": func() bool { return s.Preset == "aws" && !slices.Contains(awsChecked, s.Service) },
	}).Parse(starterText))
	if err := t.ExecuteTemplate(&out, part, s); err != nil {
		panic(err) // the template is embedded, and tested for each preset
	}
	return strings.TrimPrefix(out.String()+"\n", "\n")
}
