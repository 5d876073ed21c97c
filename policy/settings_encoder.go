package policy

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/text/duration"
	"countersign/policy/config"
	"countersign/policy/yamlfile"
)

// settingNames has the fields whose key in the configuration is not their Go name. "key=text" is for a true value that
// is written as text. "-" leaves out a field that follows from others.
var settingNames = map[string]string{ //nolint:gosec // names of settings, not credentials
	"Rule.KeyRequired": "idempotency_key=required", "Match.Tools": "tool", "Match.Operations": "operation",
	"Preview.NoIfMatch": "if_match=false", "Stage.Assurance": "-", "BreakGlass.Assurance": "-", "Group.PagerDutySchedule": "pagerduty",
	"Caller.Origins": "-", "Caller.Logins": "login", "Caller.Endpoints": "origins", "Caller.AlertChannel": "alert", "CallerKey.Hash": "sha256",
	"Endpoint.Waived": "verification=waived", "Endpoint.Ed25519": "signature=ed25519", "Endpoint.MessageSignature": "message_signature=rfc9421",
	"Upstream.Digest": "-", "Upstream.RetryThrottled": "-", "Upstream.MaxResponseBytes": "max_response", "OAuth2Auth.SecretInBody": "client_auth=body",
	"Auth.GitHubApp": "github_app", "settings.PagerDuty": "pagerduty", "Field.Help": "hint", "Field.Lines": "multiline", "Caller.CallbackFindings": "findings",
	"Caller.DefaultCallback": "default", "Callback.Default": "-", "Upstream.KeyHeader": "-",
}

// settingField is an exported field of a struct.
type settingField struct {
	index []int
	// name is its key. If ifTrue is set, it replaces the value true.
	name, ifTrue string
}

var wordStart = regexp.MustCompile(`([a-z0-9]|^API|^STS)([A-Z])`)

// settingsEncoder turns a part of a configuration into maps, lists, texts, numbers and booleans.
type settingsEncoder struct {
	key    []byte
	fields map[reflect.Type][]settingField
}

// value returns the JSON value of v, or nil if the setting is off.
func (e settingsEncoder) value(v reflect.Value) any {
	if v.IsZero() {
		return nil
	}
	if out, special := e.special(v.Interface()); special {
		return out
	}
	switch v.Kind() { //nolint:exhaustive // a configuration has no other kinds
	case reflect.Pointer:
		if v.Elem().Kind() == reflect.Bool {
			return v.Elem().Bool()
		}
		if out := e.value(v.Elem()); out != nil {
			return out
		}
		return true // it is on, and has no settings of its own
	case reflect.Struct:
		return nonEmpty(e.object(v))
	case reflect.Slice:
		return e.list(v)
	case reflect.Map:
		out := make(map[string]any, v.Len())
		for entries := v.MapRange(); entries.Next(); {
			out[storable(entries.Key().String())] = storable(entries.Value().String())
		}
		return nonEmpty(out)
	case reflect.String:
		return storable(v.String())
	}
	return v.Interface()
}

// storable replaces what a jsonb column cannot hold.
func storable(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\ufffd"), "\x00", `\0`)
}

func (e settingsEncoder) list(v reflect.Value) any {
	if v.Len() == 0 {
		return nil
	}
	out := make([]any, v.Len())
	for i := range out {
		var special bool
		if out[i], special = e.special(v.Index(i).Interface()); !special { // in a list, 0s and Sunday are values
			out[i] = e.value(v.Index(i))
		}
	}
	return out
}

func (e settingsEncoder) object(v reflect.Value) map[string]any {
	out := make(map[string]any)
	for _, f := range e.fieldsOf(v.Type()) {
		switch value := e.value(v.FieldByIndex(f.index)); {
		case value == nil:
		case f.ifTrue != "":
			out[f.name] = f.ifTrue
		default:
			out[f.name] = value
		}
	}
	return out
}

func nonEmpty(object map[string]any) any {
	if len(object) == 0 {
		return nil
	}
	return object
}

func (e settingsEncoder) fieldsOf(t reflect.Type) []settingField {
	fields, known := e.fields[t]
	if known {
		return fields
	}
	for _, f := range reflect.VisibleFields(t) {
		owner := t
		if len(f.Index) > 1 {
			owner = t.Field(f.Index[0]).Type
		}
		name := cmp.Or(settingNames[owner.Name()+"."+f.Name], strings.ToLower(wordStart.ReplaceAllString(f.Name, "${1}_$2")))
		flattened := f.Anonymous && f.Type != reflect.TypeFor[Secret]()
		if f.IsExported() && !flattened && name != "-" {
			name, ifTrue, _ := strings.Cut(name, "=")
			fields = append(fields, settingField{f.Index, name, ifTrue})
		}
	}
	e.fields[t] = fields
	return fields
}

// special encodes the types that the configuration does not write field by field.
func (e settingsEncoder) special(value any) (out any, special bool) {
	switch v := value.(type) {
	case Secret:
		return e.secret(v), true
	case [32]byte:
		return map[string]any{FingerprintField: e.fingerprint(string(v[:]))}, true
	case *url.URL:
		return e.url(v), true
	case *MCP:
		return e.tools(v), true
	case Rule:
		return e.rule(Run{Rule: v}), true
	case Run:
		return e.rule(v), true
	case Upstream:
		return e.upstream(v), true
	case AWSAuth:
		return e.aws(v), true
	case time.Duration:
		return duration.AsConfigured(v), true
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano), true
	case Rate:
		return strconv.Itoa(v.N) + "/" + strings.TrimPrefix(duration.AsConfigured(v.Per), "1"), true
	case StatusRange:
		return strings.TrimSuffix(fmt.Sprintf("%d-%d", v.From, v.To), "-"+strconv.Itoa(v.From)), true
	case netip.Prefix, time.Weekday:
		return fmt.Sprint(v), true
	}
	return nil, false
}

// rule encodes a rule or a run. A setting that the rule hands on to its stages appears once.
func (e settingsEncoder) rule(r Run) any {
	r.ExpiresIn, r.ExecuteWithin = r.OwnTimes()
	if r.Reason == "denied by rule "+r.Name {
		r.Reason = ""
	}
	out := e.object(reflect.ValueOf(r))
	if needsPasskey(r.Rule) {
		out["assurance"] = approvals.AssurancePasskey
	}
	return out
}

func (e settingsEncoder) upstream(u Upstream) any {
	out := e.object(reflect.ValueOf(u))
	if u.IdleTimeout == u.Timeout {
		out["idle_timeout"] = "as timeout"
	}
	if u.KeyHeader != "" {
		out["idempotent"] = u.KeyHeader
	}
	if u.RetryThrottled {
		statuses, _ := out["retry_on"].([]any)
		out["retry_on"] = append(statuses, throttled)
	}
	return out
}

// aws ignores the values that the platform issues to each process. They change often, and no one edits them.
func (e settingsEncoder) aws(a AWSAuth) any {
	for _, s := range []*Secret{&a.WebIdentityToken, &a.ContainerPath, &a.ContainerToken} {
		if !s.IsZero() {
			*s = config.NewSecret(s.Ref(), s.Ref())
		}
	}
	return e.object(reflect.ValueOf(a))
}

// secret returns where a secret comes from, and its fingerprint. A program's arguments are only in the fingerprint.
func (e settingsEncoder) secret(s Secret) any {
	if argv, program := s.Exec(); program {
		return map[string]any{"from": yamlfile.ExecPrefix + storable(argv[0]), FingerprintField: e.fingerprint(append(argv[1:], s.ExecEnv()...)...)}
	}
	return map[string]any{"from": storable(s.Ref()), FingerprintField: e.fingerprint(s.Reveal())}
}

// url returns the origin of a URL, and fingerprints of its path and its query. Either can hold a key.
func (e settingsEncoder) url(u *url.URL) any {
	out := map[string]any{"url": u.Scheme + "://" + u.Host}
	for name, part := range map[string]string{"path": u.EscapedPath(), "query": u.RawQuery} {
		if part != "" {
			out[name] = map[string]any{FingerprintField: e.fingerprint(part)}
		}
	}
	if len(out) == 1 {
		return out["url"]
	}
	return out
}

// tools names the tools of an OpenAPI document, with one fingerprint of their definitions.
func (e settingsEncoder) tools(m *MCP) any {
	if m.tools == nil {
		return true
	}
	var names, definitions []string
	for _, t := range m.tools {
		names, definitions = append(names, t.Name), append(definitions, t.Method, t.Path, t.Description, string(t.InputSchema))
	}
	return map[string]any{"tools": names, "openapi": map[string]any{FingerprintField: e.fingerprint(definitions...)}}
}

func (e settingsEncoder) fingerprint(parts ...string) string {
	mac := hmac.New(sha256.New, e.key)
	for _, part := range parts {
		_, _ = fmt.Fprintf(mac, "%d:%s", len(part), part) // a hash never fails
	}
	return hex.EncodeToString(mac.Sum(nil)[:8])
}
