package policy

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// presetEntry stands for the preset's own entries in a list that overrides them.
const presetEntry = "preset"

// presetFields are the fields of an upstream that need a preset.
var presetFields = []string{"hosts", "key_from", "error_format", "paths"}

// presetDraft holds what is written about an upstream's preset.
type presetDraft struct {
	name, format yamlfile.Word
	hosts        []yamlfile.Word
}

// options decodes a list of known words. An empty list stays distinct from none.
func (d *decoder) options(what string, dst *[]string, known []string) yamlfile.Field {
	return func(n ast.Node) {
		*dst = []string{}
		if seq, ok := n.(*ast.SequenceNode); ok && len(seq.Values) == 0 {
			return
		}
		d.List(what, func(n ast.Node) {
			var w yamlfile.Word
			if d.OneOf(&w, slices.Concat(known, []string{presetEntry}))(n); w.Text != "" {
				*dst = append(*dst, w.Text)
			}
		})(n)
	}
}

// applyPreset fills in what the upstream does not override.
func (d *decoder) applyPreset(n ast.Node, u *upstreamDraft) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		return
	}
	for _, field := range presetFields {
		if yamlfile.HasField(m, field) && !yamlfile.HasField(m, "preset") {
			d.Problem(u.at, "add one, such as preset: generic", "%s is set, but the upstream has no preset", field)
		}
	}
	u.Preset = u.preset.name.Text
	if u.Preset == "" {
		return
	}
	p := preset.Named(u.Preset)
	if u.Preset == "aws" && u.Auth != nil && u.Auth.AWS != nil && preset.IsS3(u.Auth.AWS.Service) {
		p.Paths = append(p.Paths, callcheck.ObjectKeys)
	}
	u.ErrorFormat = cmp.Or(u.preset.format.Text, p.ErrorFormat)
	u.KeyFrom, u.Paths = override(u.KeyFrom, p.KeyFrom), override(u.Paths, p.Paths)
	// A header that the operator names is forwarded, even if the preset would ignore it.
	p.IgnoreHeaders = slices.DeleteFunc(p.IgnoreHeaders, func(name string) bool { return slices.Contains(u.RequestHeaders, name) })
	u.IgnoreHeaders = override(u.IgnoreHeaders, p.IgnoreHeaders)
	u.RequestHeaders, u.ResponseHeaders = override(u.RequestHeaders, p.RequestHeaders), override(u.ResponseHeaders, p.ResponseHeaders)
	for _, w := range u.preset.hosts {
		u.Hosts = append(u.Hosts, strings.ToLower(w.Text))
	}
	if len(u.KeyFrom) == 0 {
		d.Problem(u.at, "leave it out to use the preset's", "key_from is empty, so no client could send a key")
	}
}

// applyGeneric gives an HTTP upstream without a preset the errors and headers of generic. Its paths stay strict, and a list
// that it has written stays as it is, except for presetEntry.
func (u *Upstream) applyGeneric(requestHeadersOmitted bool) {
	u.digestSettings = new(u.settings())
	p := preset.Named("generic")
	u.ErrorFormat = p.ErrorFormat
	hasDefaults := requestHeadersOmitted || slices.Contains(u.RequestHeaders, presetEntry)
	u.RequestHeaders = override(u.RequestHeaders, slices.Clone(defaultRequestHeaders))
	u.IgnoreHeaders, u.ResponseHeaders = override(u.IgnoreHeaders, nil), override(u.ResponseHeaders, p.ResponseHeaders)
	forwarded := func(name string) bool { return slices.Contains(u.RequestHeaders, name) }
	u.KeyFrom = slices.DeleteFunc(p.KeyFrom, forwarded)
	if hasDefaults {
		u.IgnoreHeaders = append(u.IgnoreHeaders, slices.DeleteFunc(p.IgnoreHeaders, forwarded)...)
		p.RequestHeaders = slices.DeleteFunc(p.RequestHeaders, func(name string) bool { return slices.Contains(u.IgnoreHeaders, name) }) // those of set_headers
		u.RequestHeaders = u.withoutCredentials(sorted(append(u.RequestHeaders, slices.DeleteFunc(p.RequestHeaders, forwarded)...)))
	}
	if u.responseHeadersOmitted {
		u.ResponseHeaders = p.ResponseHeaders
	}
}

// override returns the written list with presetEntry expanded, or the defaults if no list is written.
func override(written, defaults []string) []string {
	if written == nil {
		return defaults
	}
	if i := slices.Index(written, presetEntry); i >= 0 {
		return slices.Concat(written[:i], defaults, written[i+1:])
	}
	return written
}

var routedHost = regexp.MustCompile(`^([a-z0-9_]([a-z0-9_.-]{0,251}[a-z0-9])?|\[[0-9a-f:]+\])(:[1-9][0-9]{0,4})?$`)

// checkHosts refuses a host that is malformed, belongs to two upstreams, or is the service's own.
func (d *decoder) checkHosts() {
	owners := make(map[string]string)
	for _, u := range d.draft.upstreams {
		for _, w := range u.preset.hosts {
			host := strings.ToLower(w.Text)
			switch {
			case !routedHost.MatchString(host):
				d.Problem(w.At, "write a name such as stripe.example.com, with or without a port", "%q is not a host", phrase.Shorten(w.Text))
			case owners[host] != "":
				d.Problem(w.At, "", "the host %q already belongs to the upstream %q", host, owners[host])
			case d.isPublicHost(host):
				d.Problem(w.At, "give the upstream a name of its own", "the host %q is Countersign's own address; it would hide the API and the console", host)
			}
			owners[host] = u.Name
		}
	}
}

func (d *decoder) isPublicHost(host string) bool {
	public, err := url.Parse(d.Service.Server.PublicURL)
	if err != nil {
		return false
	}
	listed := url.URL{Host: host}
	port := cmp.Or(public.Port(), map[string]string{"http": "80", "https": "443"}[public.Scheme])
	return strings.EqualFold(listed.Hostname(), public.Hostname()) && (listed.Port() == "" || listed.Port() == port)
}

// pathOptions returns what the upstream's paths may contain.
func (u Upstream) pathOptions() callcheck.PathOptions { return callcheck.ParsePathOptions(u.Paths) }
