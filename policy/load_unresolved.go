package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/config"
	"countersign/policy/yamlfile"
)

// LoadUnresolved is like [Load], but replaces each env: and file: reference with a placeholder instead of reading it.
// Use it to evaluate a policy without access to its secrets. The digests are the same as with Load.
func LoadUnresolved(path string) (*Config, error) { return newUnresolved().decoder.load(path) }

// LoadHashes is like [LoadUnresolved], but resolves the hashes of API keys, which are not secret. unread lists the hash
// references that could not be resolved.
func LoadHashes(path string, getenv func(string) string) (c *Config, unread []string, err error) {
	d := newUnresolved()
	d.hashes = newDecoder(getenv)
	c, err = d.decoder.load(path)
	return c, d.unreadHashes, err
}

// LoadBeforeApp is like [LoadUnresolved], but does not require Slack's team and app IDs. Use it to create the Slack
// app.
func LoadBeforeApp(path string) (*Config, error) {
	u := newUnresolved()
	u.decoder.Appless = true
	return u.decoder.load(path)
}

// ParseUnresolved is like [LoadUnresolved], but reads from memory.
func ParseUnresolved(name string, src []byte) (*Config, error) {
	return newUnresolved().decoder.one(name, src)
}

// unresolved decodes a configuration with placeholders in place of its references.
type unresolved struct {
	decoder *decoder
	// values maps placeholder variables to their values. refs maps placeholder references to the originals.
	values, refs map[string]string
	// hashes resolves the hashes of keys. If it is nil, they get placeholders too.
	hashes       *decoder
	unreadHashes []string
}

func newUnresolved() *unresolved {
	u := &unresolved{values: make(map[string]string), refs: make(map[string]string)}
	u.decoder = newDecoder(func(name string) string { return u.values[name] })
	u.decoder.NoSecrets, u.decoder.placeholders = true, u
	return u
}

// forms builds a valid placeholder for each field that holds references. The input is a hash of the reference, so
// different references get different values.
var forms = map[string]func(sum [32]byte) string{
	"key_sha256":          hashText,
	"sha256":              hashText,
	"secret":              placeholderText,
	"secrets":             placeholderText,
	"value":               placeholderText,
	"ca":                  placeholderText,
	"cert":                placeholderText,
	"certificate":         placeholderText,
	"key":                 placeholderText,
	"keys":                placeholderText,
	"keyset":              placeholderText,
	"event_key":           placeholderText,
	"checkpoint_key":      placeholderText,
	"token":               placeholderText,
	"proxy_authorization": placeholderText,
	"bot_token":           placeholderText,
	"signing_secrets":     placeholderText,
	"app_token":           placeholderText,
	"client_secret":       placeholderText,
	"refresh_token":       placeholderText,
	"client_id":           placeholderText,
	"access_key_id":       placeholderText,
	"secret_access_key":   placeholderText,
	"session_token":       placeholderText,
	"web_identity_token":  placeholderText,
	"container_path":      placeholderText,
	"container_token":     placeholderText,
	"private_key":         placeholderText,
	"username":            placeholderText,
	"password":            placeholderText,
	"url":                 func([32]byte) string { return "postgres://placeholder" },
	"read_url":            func([32]byte) string { return "postgres://placeholder" },
}

func hashText(sum [32]byte) string { return hex.EncodeToString(sum[:]) }

func placeholderText(sum [32]byte) string { return "placeholder-" + hex.EncodeToString(sum[:8]) }

// substitute replaces every reference below a node with a placeholder. Key is the field whose
// value the node is.
func (u *unresolved) substitute(n ast.Node, key string) {
	switch n := n.(type) {
	case *ast.MappingNode:
		for _, e := range n.Values {
			if name, ok := e.Key.(*ast.StringNode); ok {
				u.substitute(e.Value, name.Value)
			}
		}
	case *ast.SequenceNode:
		for _, item := range n.Values {
			u.substitute(item, key)
		}
	case *ast.StringNode:
		if form := forms[key]; form != nil && reference(n.Value) {
			u.replace(n, key, form)
		}
	}
}

// reference reports whether a text is a well-formed reference. The decoder reports the others.
func reference(text string) bool {
	name, env := strings.CutPrefix(text, "env:")
	path, file := strings.CutPrefix(text, "file:")
	return env && yamlfile.EnvName.MatchString(name) || file && path != ""
}

func (u *unresolved) replace(n *ast.StringNode, key string, form func([32]byte) string) {
	sum := sha256.Sum256([]byte(n.Value))
	name := "PLACEHOLDER_" + key + "_" + hex.EncodeToString(sum[:])
	u.values[name], u.refs["env:"+name] = form(sum), n.Value
	if u.hashes != nil && (key == "key_sha256" || key == "sha256") {
		u.hashes.Src = u.decoder.Src // file: paths are relative to the current file
		if hash, err := u.hashes.Resolve(n.Value); err == nil {
			u.values[name] = hash
		} else {
			u.unreadHashes = append(u.unreadHashes, n.Value)
		}
	}
	n.Value = "env:" + name
	if tk := n.GetToken(); tk != nil {
		tk.Value = n.Value
	}
}

// restore puts the original references back, because digests cover them.
func (u *unresolved) restore() {
	draft, service := &u.decoder.draft, &u.decoder.Service
	all := []*Secret{
		&service.Database.URL, &service.Database.ReadURL, &service.Slack.BotToken, &service.Slack.AppToken, &service.Slack.ClientSecret, &service.Slack.RefreshToken,
		&service.Encryption.Keyset, &service.Audit.EventKey, &service.Audit.CheckpointKey, &service.Operations.Token, &service.Slack.ProxyAuthorization,
		&service.Egress.Callbacks.ProxyAuthorization,
	}
	if t := service.Server.TLS; t != nil {
		all = append(all, &t.Cert, &t.Key)
	}
	for i := range service.Slack.SigningSecrets {
		all = append(all, &service.Slack.SigningSecrets[i])
	}
	for i := range service.Signing.Keys {
		all = append(all, &service.Signing.Keys[i])
	}
	credentials := func(list []Credential) {
		for i := range list {
			all = append(all, &list[i].Value)
		}
	}
	for i := range draft.callers {
		for j := range draft.callers[i].secrets {
			all = append(all, &draft.callers[i].secrets[j].Secret)
		}
		for j := range draft.callers[i].endpoints {
			e := &draft.callers[i].endpoints[j]
			all = append(all, &e.CA, &e.Certificate, &e.CertificateKey)
			credentials(e.Headers)
		}
	}
	for i := range draft.logins {
		all = append(all, &draft.logins[i].CA, &draft.logins[i].ProxyAuthorization)
	}
	for i := range draft.upstreams {
		up := &draft.upstreams[i]
		all = append(all, &up.CA, &up.Certificate, &up.CertificateKey, &up.ProxyAuthorization)
		credentials(up.Credentials)
		for _, s := range config.AuthSecrets(up.Auth) {
			all = append(all, s)
		}
	}
	for _, s := range all {
		if ref, ok := u.refs[s.Ref()]; ok {
			config.SetRef(s, ref)
		}
	}
}
