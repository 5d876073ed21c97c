// Package secrets masks the values of fields whose names say that they are secrets. Messages use it, because many people read
// them and Slack keeps them.
//
// Masking is a guess, and the caller chooses the names. So the full view, the console and the API still show the values, and
// no one may approve from a message that masks one. A rule's redact hides a value from everyone.
package secrets

import (
	"regexp"
	"slices"
	"strings"

	"countersign/internal/call/display"
	"countersign/internal/call/preset"
)

// Marker replaces a masked value.
const Marker = "[masked]"

const quotedMarker = `"` + Marker + `"`

// These lists add to the names that presets redact. They are apart from those, because a wrong guess here costs only a click.
var (
	endings = strings.Fields(`passwd passcode secrets token tokens authheader accesskey accountkey encryptionkey licensekey masterkey sshkey
		tlskey apikeys cookie slackwebhookurl`)
	// lastWords are too short to count as an ending.
	lastWords = strings.Fields(`pass pw pwd pin otp totp cvv jwt bearer`)
	// harmlessEndings identify a page, a request or a version.
	harmlessEndings = strings.Fields(`pagetoken nexttoken clienttoken requesttoken idempotencytoken continuationtoken paginationtoken
		synctoken changetoken locktoken updatetoken`)
	// descriptions turn the name of a secret into that of a fact about it, as in secret_name.
	descriptions = strings.Fields(`id ids name names arn ref reference path file url uri endpoint type kind format method mode policy version
		count length limit min max usage amount address symbol at date time ttl expires expiry expiration lifetime duration
		enabled required reset changed status scope scopes description label provider manager store source`)
)

var (
	wordPattern = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	// keyVariable matches an environment variable such as STRIPE_KEY. In lower case, such a name is more often an identifier.
	keyVariable = regexp.MustCompile(`^[A-Z0-9_]+_KEY$`)
)

// maxWords is how many of a name's last words are read.
const maxWords = 8

// isSecret reports whether a field holds a secret. The name can be a path, such as config.secret or user[password].
func isSecret(name, value string) bool {
	if isBlank(value) {
		return false
	}
	name = strings.ReplaceAll(name[max(len(name)-maxPath, 0):], "tls.key", "tls_key")
	steps := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(`.[]/"`, r) })
	return slices.ContainsFunc(steps, func(step string) bool { return isSecretStep(step, value) })
}

// maxPath is how much of a name's end is read, in bytes.
const maxPath = 300

// isSecretStep reads one name of a path. Words may follow that of the secret, as in db_password_prod, unless they describe it.
func isSecretStep(name, value string) bool {
	if keyVariable.MatchString(name) && !strings.Contains(name, "PUBLIC") {
		return true
	}
	words := wordPattern.FindAllString(name, -1)
	words = words[max(len(words)-maxWords, 0):]
	for i := range words {
		words[i] = strings.ToLower(words[i])
	}
	if len(words) > 0 && slices.Contains(lastWords, words[len(words)-1]) {
		return true
	}
	for n := len(words); n > 0; n-- {
		plain := strings.Join(words[:n], "")
		endsWith := func(ending string) bool { return strings.HasSuffix(plain, ending) }
		counts := endsWith("tokens") && strings.Trim(value, "0123456789") == "" // as in max_tokens
		switch {
		case counts, slices.ContainsFunc(harmlessEndings, endsWith):
			return false
		case preset.IsSecret(plain, value), slices.ContainsFunc(endings, endsWith):
			return true
		case slices.Contains(descriptions, words[n-1]):
			return false
		}
	}
	return preset.IsSecret(name, value)
}

// isBlank reports whether a value cannot be a secret, or is hidden already.
func isBlank(value string) bool {
	return slices.Contains([]string{"", "true", "false", "null", "{}", "[]", Marker, display.Marker}, strings.Trim(value, `"`))
}

// In {"name": "DB_PASSWORD", "value": "…"}, one member names the field and another has its value.
var (
	pairNames  = []string{"name", "key", "path", "field", "type", "parameterkey", "parametername"}
	pairValues = []string{"value", "values", "parametervalue"}
)

func isOneOf(names []string, name string) bool { return slices.Contains(names, strings.ToLower(name)) }
