package policy

import (
	"maps"
	"slices"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// maxKeys bounds the keys of one caller or person. maxNetworks bounds the networks of one key.
const (
	maxKeys     = 20
	maxNetworks = 100
)

// keyDraft is an API key of a caller or a person.
type keyDraft struct {
	CallerKey
	at        yamlfile.Pos // position of the hash; zero if it is missing or invalid
	name      yamlfile.Word
	upstreams []yamlfile.Word
}

// apiKeys decodes a list of keys. limited allows restrictions, which only callers' keys have: the rules say what a
// person may decide.
func (d *decoder) apiKeys(dst *[]keyDraft, limited bool) yamlfile.Field {
	return d.CappedList("keys", maxKeys, func(n ast.Node) {
		var k keyDraft
		var expires yamlfile.Word
		var scopes, methods, networks []yamlfile.Word
		known := yamlfile.Fields{"name": d.name(&k.name), "sha256": d.keyHash(&k.Hash, &k.at), "expires": d.Word(&expires)}
		if limited {
			maps.Copy(known, yamlfile.Fields{
				"scopes":    d.Words("scopes", &scopes),
				"networks":  d.Words("networks", &networks),
				"upstreams": d.Words("upstreams", &k.upstreams),
				"methods":   d.Words("methods", &methods),
			})
		}
		d.Object(n, "a key", known, "name", "sha256")
		k.Name, k.Upstreams, k.Methods = k.name.Text, yamlfile.Texts(k.upstreams), d.methods(methods)
		if expires.Text != "" {
			k.Expires = d.instant(expires)
		}
		k.Scopes = d.scopes(scopes)
		d.networks(&k, networks)
		*dst = append(*dst, k)
	})
}

func (d *decoder) scopes(words []yamlfile.Word) []string {
	var out []string
	for _, w := range words {
		scope, ok := yamlfile.CanonicalWord(w.Text, Scopes())
		if !ok {
			d.Problem(w.At, phrase.DidYouMean(w.Text, Scopes()), "unknown scope %q", phrase.Shorten(w.Text))
			continue
		}
		if !slices.Contains(out, scope) {
			out = append(out, scope)
		}
	}
	return out
}

// networks decodes the networks a key may be used from. Any width is allowed, because they only restrict.
func (d *decoder) networks(k *keyDraft, words []yamlfile.Word) {
	for i, w := range words {
		if i == maxNetworks {
			d.Problem(w.At, "", "networks has %d items, at most %d are allowed", len(words), maxNetworks)
			return
		}
		if p, ok := d.Network(w); ok {
			k.Networks = append(k.Networks, p)
		}
	}
}

// oneKey decodes key_sha256, the shorthand for one unrestricted key.
func (d *decoder) oneKey(dst *[]keyDraft) yamlfile.Field {
	return func(n ast.Node) {
		var k keyDraft
		if d.keyHash(&k.Hash, &k.at)(n); k.at.Src != nil {
			*dst = append(*dst, k)
		}
	}
}

const severalKeysHint = "for several keys, replace key_sha256 with keys: [{name: old, sha256: …}, {name: new, sha256: …}]"

// checkOneWay reports an object that has both key_sha256 and keys.
func (d *decoder) checkOneWay(n ast.Node) {
	if m, ok := n.(*ast.MappingNode); ok && yamlfile.HasField(m, "key_sha256") && yamlfile.HasField(m, "keys") {
		d.Problem(d.At(n), severalKeysHint, "key_sha256 and keys are both set")
	}
}

// checkKeyNames reports duplicate names among one holder's keys.
func (d *decoder) checkKeyNames(keys []keyDraft) {
	names := registry{}
	for _, k := range keys {
		d.add(names, "the key", k.name)
	}
}
