// Package secrets masks the values of fields whose names say that they are secrets. Messages use it, because many people read
// them and Slack keeps them.
//
// Masking is a guess, and the caller chooses the names. So the full view, the console and the API still show the values, and
// no one may approve from a message that masks one. A rule's redact hides a value from everyone.
package secrets

import (
	"slices"
	"strings"

	"countersign/internal/call/display"
	"countersign/internal/call/preset"
)

// Marker replaces a masked value.
const Marker = "[masked]"

const quotedMarker = `"` + Marker + `"`

// endings and words add to the names that presets redact. An ending may follow anything, and a word stands alone or after a
// separator. They are apart from that list, because a wrong guess here costs only a click.
var (
	endings = strings.Fields(`passwd passcode passwordconfirmation passwordhash passwordconfirm secrets token authorizationheader authheader
		accesskey accountkey encryptionkey licensekey masterkey sshkey privatekeypem apikeys cookie`)
	words = strings.Fields(`pass pw pwd pin otp totp cvv jwt bearer`)
	// harmlessTokens identify a page, a request or a version.
	harmlessTokens = strings.Fields(`pagetoken nexttoken clienttoken requesttoken idempotencytoken continuationtoken paginationtoken
		synctoken changetoken locktoken updatetoken`)
)

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

// isSecret reports whether a field holds a secret. The name can be a path, such as config.secret or user[password].
func isSecret(name, value string) bool {
	if isBlank(value) {
		return false
	}
	steps := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(`.[]/"`, r) })
	return slices.ContainsFunc(steps, func(step string) bool { return namesSecret(step, value) })
}

func namesSecret(name, value string) bool {
	lower := strings.TrimRight(strings.ToLower(name), "0123456789") // as in password2
	plain := separators.Replace(lower)
	endsWith := func(ending string) bool { return strings.HasSuffix(plain, ending) }
	if slices.ContainsFunc(harmlessTokens, endsWith) {
		return false
	}
	lastWord := lower[strings.LastIndexAny(lower, "_- ")+1:]
	return preset.IsSecret(name, value) || preset.IsSecret(plain, value) || slices.ContainsFunc(endings, endsWith) || slices.Contains(words, lastWord)
}

// isBlank reports whether a value cannot be a secret, or is hidden already.
func isBlank(value string) bool {
	return slices.Contains([]string{"", "true", "false", "null", "{}", "[]", Marker, display.Marker}, strings.Trim(value, `"`))
}

// In {"name": "DB_PASSWORD", "value": "…"}, one member names the field and another has its value.
var (
	pairNames  = []string{"name", "key", "path", "field", "parameterkey", "parametername"}
	pairValues = []string{"value", "values", "parametervalue"}
)

func isOneOf(names []string, name string) bool { return slices.Contains(names, strings.ToLower(name)) }
