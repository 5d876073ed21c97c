package preset

import (
	"bytes"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

// maxSecretFields bounds the redactions of a query, and those of a body. With more, all of it is hidden.
const maxSecretFields = 50

// hideSecretFields redacts the fields of a call that hold a secret. It adds nothing to a call without one. For an unknown
// API, the plan has [display.Guessed] instead.
func (a API) hideSecretFields(op *Operation, call approvals.Call, r reading) {
	f := secretFinder{brackets: a.Preset != "aws", cards: a.Preset == "stripe", headers: a.Preset == "openai" || a.Preset == "anthropic"}
	switch a.Preset {
	case "aws":
		if a.Service == "s3" { // its bodies are the user's files, and its keys are in headers
			call.Body = nil
		}
		f.own = awsOwnSecrets(r)
	case "kubernetes":
		if !strings.HasPrefix(op.Name, "create tokenreviews") {
			call.Body = nil
		}
	case "github", "gitlab", "stripe", "openai", "anthropic":
		f.own = a.restOwnSecrets(call.Method, r)
	default:
		return
	}
	op.Redact = slices.Concat(op.Redact, redactions("query", f.inPairs(call.Query)), f.inBody(call.Body, r))
	if a.Preset == "gitlab" {
		hideLoginInURL(op, "import_url", r)
		if op.Name == "remoteMirrors.create" {
			hideLoginInURL(op, "url", r)
		}
	}
}

// PreviewSecrets returns the redactions of the JSON object that a preview has read from a path. A field that is secret
// when it is written there is secret at any depth, because a response may list or embed such objects.
func (a API) PreviewSecrets(path []string, object []byte) []string {
	f := secretFinder{response: true, headers: a.Preset == "openai" || a.Preset == "anthropic"}
	get := approvals.Call{Method: "GET"}
	r := reading{Reading: request.Read(get), path: path}
	switch a.Preset {
	case "aws":
		if a.Service == "s3" {
			return nil
		}
	case "github", "gitlab", "stripe", "openai", "anthropic":
		if f.own = a.restOwnSecrets("POST", r); a.Preset == "gitlab" && a.describe(get, r).Name == "variables.show" {
			f.own = fieldPatterns["value"]
		}
	default:
		return nil
	}
	w := jsonSecrets{secretFinder: f, text: object, tokens: request.Tokenize(object)}
	if first, ok := w.tokens.Next(); !ok || !w.value(first, "", 0) {
		return []string{"preview"}
	}
	return redactions("preview", w.fields)
}

// hideLoginInURL redacts a parameter whose URL has a login. It adds the rest of the URL as a detail, because approvers
// must see where a repository is copied to or from.
func hideLoginInURL(op *Operation, name string, r reading) {
	u, err := url.Parse(text(r.Param(name)))
	if err != nil || u.User == nil {
		return
	}
	op.Redact = append(op.Redact, "body."+name)
	if present(r.QueryAlone().Get(name)) {
		op.Redact = append(op.Redact, "query."+name)
	}
	u.User = nil
	op.Details = append(op.Details, Detail{Label: "URL without its login", Value: u.String(), Field: "body." + name})
}

// redactions turns fields into rules for [approvals.Plan.Redact]. part is "query", "body" or "preview".
func redactions(part string, fields []string) []string {
	if len(fields) > maxSecretFields {
		return []string{part}
	}
	for i, field := range fields {
		fields[i] = part + "." + field
	}
	return fields
}

// secretFinder finds the secret fields of one call.
type secretFinder struct {
	// own matches the top-level fields that are secret in this operation only. It may be nil.
	own *regexp.Regexp
	// brackets is set if the API reads card[number] as a nested field.
	brackets bool
	// headers is set if an object named headers holds credentials for another server.
	headers bool
	// cards is set if the API takes card numbers.
	cards bool
	// response is set for an object that the API has returned.
	response bool
}

// quotableName matches the names that a plan may quote. No API has others.
var quotableName = regexp.MustCompile(`^[\w-]{1,64}(\.[\w-]{1,64}){0,15}$`)

// urlWithLogin matches a JSON string such as "https://me:secret@example.com".
var urlWithLogin = regexp.MustCompile(`^"\w+:\\?/\\?/[^/@]+@`)

// addField adds a field once. It stops one field after the limit.
func addField(fields []string, field string) []string {
	if len(fields) > maxSecretFields || slices.Contains(fields, field) {
		return fields
	}
	return append(fields, field)
}

func (f secretFinder) isOwn(name string) bool { return f.own != nil && f.own.MatchString(name) }

// inBody returns the redactions of a body. A body whose fields cannot be located is hidden whole if it may have a secret.
func (f secretFinder) inBody(body []byte, r reading) []string {
	if len(body) == 0 {
		return nil
	}
	w := jsonSecrets{secretFinder: f, text: body, tokens: request.Tokenize(body)}
	if first, ok := w.tokens.Next(); ok && w.value(first, "", 0) && w.tokens.AtEnd() {
		return redactions("body", w.fields)
	}
	if r.HasPairs() {
		return redactions("body", f.inPairs(string(body)))
	}
	if f.own != nil || len(w.fields) > 0 || mentionsSecret(body, r.ContentType()) {
		return []string{"body"}
	}
	return nil
}

// inPairs returns the secret fields of a query or a form. A redaction hides a nested field with all its siblings.
func (f secretFinder) inPairs(pairs string) (fields []string) {
	for pair := range strings.FieldsFuncSeq(pairs, func(r rune) bool { return r == '&' }) {
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name := request.UnescapeLoosely(rawName)
		root := name
		if f.brackets {
			root, _, _ = strings.Cut(name, "[")
		}
		value := request.UnescapeLoosely(rawValue[:min(len(rawValue), 16)]) // only its start matters
		secret := f.isOwn(root) || display.IsSecret(lastStep(name), value) || isCardNumber(name)
		if secret && quotableName.MatchString(root) {
			fields = addField(fields, strings.ReplaceAll(root, ".", "_")) // with dots, the rule would also hide the first step
		}
	}
	return fields
}

// lastStep returns the name of a nested field without its parents and indexes: Passwords for Passwords.member.1.
func lastStep(name string) string {
	for _, step := range slices.Backward(strings.FieldsFunc(name, func(r rune) bool { return r == '.' || r == '[' || r == ']' })) {
		if step != "member" && strings.Trim(step, "0123456789") != "" {
			return step
		}
	}
	return ""
}

// cardObjects are the names under which Stripe takes a card.
var cardObjects = []string{"card", "source", "external_account"}

func isCardNumber(name string) bool {
	object, ok := strings.CutSuffix(name, "[number]")
	return ok && slices.Contains(cardObjects, lastStep(object))
}

// jsonSecrets walks a JSON body of any size. Its fields have * in place of their parents, whose names may be data.
type jsonSecrets struct {
	secretFinder
	text   []byte
	tokens request.Tokenizer
	fields []string
}

// value reads the value that starts with a token. It belongs to the member name, which has so many parents.
func (w *jsonSecrets) value(first request.Token, name string, parents int) bool {
	switch first.Kind {
	case '"':
		start := w.text[first.From+1 : min(first.To-1, first.From+16)]
		returnsLogin := w.response && urlWithLogin.Match(w.text[first.From:first.To])
		if display.IsSecret(name, string(start)) || returnsLogin {
			w.add(name, parents, "")
		}
	case '[':
		if !display.IsSecret(name, "text") { // so that the name is not compared for each item
			name = ""
		}
		for {
			item, ok := w.tokens.Next()
			if !ok || item.Kind == ']' {
				return ok
			}
			if !w.value(item, name, parents) {
				return false
			}
		}
	case '{':
		if slices.Contains(secretMaps, display.BareName(name)) || (w.headers && name == "headers") {
			w.add(name, parents, ".*")
		}
		return w.members(name)
	}
	return true
}

// members reads the rest of the object that belongs to the member object.
func (w *jsonSecrets) members(object string) bool {
	parents := w.tokens.Depth() - 1
	for {
		key, ok := w.tokens.Next()
		if !ok || key.Kind == '}' {
			return ok
		}
		name, _ := request.Unquote(string(w.text[key.From:key.To]))
		if len(name) > maxFieldName {
			name = ""
		}
		isOwn := (parents == 0 || w.response) && w.isOwn(name)
		if isOwn || w.cards && name == "number" && slices.Contains(cardObjects, object) {
			w.add(name, parents, "")
		}
		first, ok := w.tokens.Next()
		if !ok || !w.value(first, name, parents) {
			return false
		}
	}
}

// maxFieldName bounds the names that are compared. No API has longer ones.
const maxFieldName = 128

func (w *jsonSecrets) add(name string, parents int, suffix string) {
	if len(w.fields) <= maxSecretFields && quotableName.MatchString(name) {
		w.fields = addField(w.fields, strings.Repeat("*.", parents)+name+suffix)
	}
}

// mentionsSecret reports whether a body that is neither valid JSON nor a form seems to have a secret field. It does not
// search files, such as a Git pack or the contents of an upload.
func mentionsSecret(body []byte, contentType string) bool {
	is := func(format string) bool { return strings.Contains(strings.ToLower(contentType), format) }
	switch {
	case is("protobuf"), is("yaml"): // only a Kubernetes TokenReview gets here
		return bytes.Contains(body, []byte("TokenReview"))
	case is("multipart/"):
		for part := range bytes.SplitSeq(body, []byte(`; name="`)) {
			name, _, _ := bytes.Cut(part[:min(len(part), maxFieldName)], []byte(`"`))
			if display.IsSecret(lastStep(string(name)), "text") {
				return true
			}
		}
	case is("json"), is("xml"), is("cbor"):
		lower := bytes.ToLower(body)
		return slices.ContainsFunc(secretWords, func(word string) bool { return bytes.Contains(lower, []byte(word)) })
	}
	return false
}

// secretWords are searched for in a body whose names cannot be told from its values.
var secretWords = []string{"password", "passphrase", "secret", "privatekey", "private_key", "apikey", "api_key", "authtoken", "accesstoken", "_token"}
