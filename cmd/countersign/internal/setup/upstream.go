package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"countersign/internal/call/preset"
)

// Upstream is the API to gate.
type Upstream struct {
	Name, URL string
	preset    string
	base      *url.URL
	aws       preset.AWSEndpoint // with the aws preset
	scheme    string             // sent before the token in Authorization, such as "Bearer "
	secrets   map[string]string  // by variable
}

// presetURLs are the public addresses of the presets that have one.
var presetURLs = map[string]string{
	"github": "https://api.github.com", "stripe": "https://api.stripe.com", "gitlab": "https://gitlab.com",
	"openai": "https://api.openai.com/v1", "anthropic": "https://api.anthropic.com",
}

var upstreamName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,39}$`)

// ParseUpstream reads NAME=URL, and the API's credentials from the environment. An empty preset is chosen by the host.
func ParseUpstream(text, presetName string, getenv func(string) string) (*Upstream, error) {
	up, err := parseUpstream(text, presetName)
	if err != nil {
		return nil, err
	}
	for _, variable := range up.variables() {
		if value := strings.TrimSpace(getenv(variable)); value != "" {
			if up.secrets[variable] = value; withScheme.MatchString(value) {
				up.scheme = "" // the variable is sent as it is
			}
		}
	}
	if up.preset == "aws" && (up.aws.Service == "" || up.aws.Region == "") {
		return nil, errors.New("the host does not say how to sign for this AWS service. Use countersign init, with --aws-service and --aws-region")
	}
	return up, nil
}

// parseUpstream leaves out what the host does not say about an AWS service.
func parseUpstream(text, presetName string) (*Upstream, error) {
	if presetName != "" && !slices.Contains(preset.Names(), presetName) {
		return nil, fmt.Errorf("there is no preset %q. Use one of %s", presetName, strings.Join(preset.Names(), ", "))
	}
	name, address, _ := strings.Cut(cmp.Or(text, presetName+"="+presetURLs[presetName]), "=")
	name, address = strings.TrimSpace(name), strings.TrimSpace(address)
	if upstreamName.MatchString(name) && address != "" && !strings.Contains(address, "://") {
		return nil, errors.New("the upstream's URL must begin with https:// or http://, such as github=https://api.github.com")
	}
	u, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil || !upstreamName.MatchString(name) || u.Host == "" || (u.Scheme != "https" && u.Scheme != "http") ||
		u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("write the upstream as NAME=URL without a password or query, such as github=https://api.github.com")
	}
	up := &Upstream{Name: name, URL: u.String(), preset: cmp.Or(presetName, presetFor(u)), base: u, scheme: "Bearer ", secrets: map[string]string{}}
	if up.preset == "aws" {
		up.aws, _ = preset.ParseAWSHost(u.Hostname())
	}
	return up, nil
}

// withScheme matches a credential that begins with its scheme, such as "Bearer abc" or "Basic abc".
var withScheme = regexp.MustCompile(`^([A-Za-z][A-Za-z-]{0,29}) +(\S.*)$`)

// setSecret keeps a credential. If it was copied with its scheme, that becomes the prefix, so it is sent once.
func (u *Upstream) setSecret(variable, value string) {
	if m := withScheme.FindStringSubmatch(value); m != nil {
		u.scheme, value = m[1]+" ", m[2]
	}
	if value != "" {
		u.secrets[variable] = value
	}
}

func presetFor(u *url.URL) string {
	for _, name := range slices.Sorted(maps.Keys(presetURLs)) {
		if strings.HasPrefix(presetURLs[name]+"/", "https://"+u.Host+"/") {
			return name
		}
	}
	if aws, _ := preset.ParseAWSHost(u.Hostname()); aws.Service+aws.Region != "" && aws.Service != "execute-api" {
		return "aws"
	}
	return "generic"
}

// serviceNeedsAuth reports whether only auth.aws can tell the preset which known service the upstream is. The preset
// otherwise takes it from the host or the name.
func (u *Upstream) serviceNeedsAuth() bool {
	address, _ := url.Parse(u.URL) // it was parsed before
	byHost, _ := preset.ParseAWSHost(address.Hostname())
	return preset.IsAWSService(u.aws.Service) && u.aws.Service != cmp.Or(byHost.Service, u.Name)
}

// variables names the environment variables that hold the API's credentials.
func (u *Upstream) variables() []string {
	if u.preset == "aws" {
		return []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"}
	}
	return []string{strings.ToUpper(strings.ReplaceAll(u.Name, "-", "_")) + "_TOKEN"}
}

// YAML returns the entry for the upstreams section. Without credentials, their line is a comment.
func (u *Upstream) YAML() string {
	header := cmp.Or(map[string]string{"gitlab": "Private-Token", "anthropic": "X-Api-Key"}[u.preset], "Authorization")
	if header == "Authorization" && u.scheme != "" {
		header += fmt.Sprintf(", prefix: %q", u.scheme)
	}
	signIn := fmt.Sprintf("credentials: {header: %s, value: env:%s}", header, u.variables()[0])
	if u.preset == "aws" {
		signIn = fmt.Sprintf("auth: {aws: {service: %s, region: %s, access_key_id: env:AWS_ACCESS_KEY_ID, secret_access_key: env:AWS_SECRET_ACCESS_KEY}}", u.aws.Service, u.aws.Region)
	}
	if len(u.secrets) == 0 {
		signIn = "# " + signIn
	}
	if u.preset == "kubernetes" {
		signIn += "\n    # ca: file:keys/cluster-ca.pem    # the cluster's certificate authority, unless it is a public one"
	}
	return fmt.Sprintf("  - name: %q\n    preset: %s\n    base_url: %q\n    %s\n", u.Name, u.preset, u.URL, signIn) + u.Starter("", "").Settings()
}

// Starter returns the upstream's first policy. prefix starts the rules' names, and stages is their YAML.
func (u *Upstream) Starter(prefix, stages string) preset.Starter {
	return preset.Starter{Preset: u.preset, Service: strings.ToLower(u.aws.Service), Upstream: u.Name, Prefix: prefix, Stages: stages}
}
