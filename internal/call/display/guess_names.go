package display

import (
	"regexp"
	"slices"
	"strings"

	"countersign/internal/lru"
)

// MaskMarker replaces a masked value.
const MaskMarker = "[masked]"

const quotedMask = `"` + MaskMarker + `"`

// These lists add to [IsSecret]. A preset needs none of them, because it knows the names of its API.
var (
	endings = strings.Fields(`passwd passcode secrets token tokens authheader accesskey accountkey encryptionkey licensekey masterkey sshkey
		tlskey apikeys cookie slackwebhookurl recoverycodes backupcodes totpseed mfacode`)
	// lastWords are too short to count as an ending.
	lastWords = strings.Fields(`pass pw pwd pin otp totp cvv jwt bearer psk`)
	// harmlessEndings identify a page, a request or a version.
	harmlessEndings = append(strings.Fields(`clienttoken requesttoken idempotencytoken changetoken locktoken updatetoken`), pagingEndings...)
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

// seemsSecret reports whether a field may hold a secret. The name can be a path, such as config.secret or user[password].
func seemsSecret(name, value string) bool {
	if isBlank(value) || hasEnding(BareName(name), pagingEndings) { // also page[token]
		return false
	}
	name = strings.ReplaceAll(endOf(name), "tls.key", "tls_key")
	steps := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(`.[]/"`, r) })
	return slices.ContainsFunc(steps, func(step string) bool { return seemsSecretStep(step, value) })
}

var (
	// issuedSecret matches the secrets whose issuers give them a known form.
	issuedSecret = regexp.MustCompile(`^(?:(?:[sr]k_(?:live|test)_|whsec_|gh[opsu]_|github_pat_|glpat-|xox[abpr]-|AIza|sk-(?:ant|proj)-)[\w-]{16,}|` +
		`https://hooks\.slack\.com/services/[\w/]+|-----BEGIN [A-Z ]*PRIVATE KEY-----[\w\s+/=]+-----END [A-Z ]*PRIVATE KEY-----\s*)$`)
	// vagueNames are as often those of an identifier as of a secret.
	vagueNames = []string{"key", "sig", "signature", "code", "auth"}
	// randomText matches a long value in hex or base64. A UUID or a path in lower case is neither.
	randomText = regexp.MustCompile(`^(?:[0-9a-f]{32,}|[\w+/=-]*(?:[a-z][A-Z]|[A-Z]\d[a-z]|[a-z]\d[A-Z])[\w+/=-]*)$`)
)

// minRandom is the length of the shortest value that [hasSecretForm] accepts.
const minRandom = 20

// hasSecretForm reports whether a value looks like a secret, although its name does not say so.
func hasSecretForm(name, value string) bool {
	if len(value) < minRandom {
		return false
	}
	isRandom := isOneOf(vagueNames, name) && strings.ContainsAny(value, "0123456789") && randomText.MatchString(value)
	return isRandom || issuedSecret.MatchString(value)
}

// secretNames caches [namesSecret], because every call to an API has the same names.
var secretNames = lru.New[string, bool](4096)

// namesSecret reports whether a field with this name can hold a secret.
func namesSecret(name string) bool {
	name = endOf(name)
	secret, known := secretNames.Get(name)
	if !known {
		secret = seemsSecret(name, "any")
		secretNames.Add(strings.Clone(name), secret) // so that the cache keeps no body
	}
	return secret
}

// maxPath is how much of a name's end is read, in bytes.
const maxPath = 300

// endOf returns the part of a name that is read. Many values can share one name, so their cost must not grow with its length.
func endOf(name string) string {
	if len(name) <= maxPath {
		return name
	}
	return strings.ToValidUTF8(name[len(name)-maxPath:], "")
}

// seemsSecretStep reads one name of a path. Words may follow that of the secret, as in db_password_prod, unless they describe it.
func seemsSecretStep(name, value string) bool {
	if keyVariable.MatchString(name) && !strings.Contains(name, "PUBLIC") {
		return true
	}
	words := wordsOf(name)
	if len(words) > 0 && slices.Contains(lastWords, words[len(words)-1]) {
		return true
	}
	for n := len(words); n > 0; n-- {
		plain := strings.Join(words[:n], "")
		counts := strings.HasSuffix(plain, "tokens") && strings.Trim(value, "0123456789") == "" // as in max_tokens
		switch {
		case counts, hasEnding(plain, harmlessEndings):
			return false
		case IsSecret(plain, value), hasEnding(plain, endings):
			return true
		case slices.Contains(descriptions, words[n-1]):
			return false
		}
	}
	return IsSecret(name, value)
}

// wordsOf returns the last words of a name, in lower case.
func wordsOf(name string) []string {
	words := wordPattern.FindAllString(name, -1)
	words = words[max(len(words)-maxWords, 0):]
	for i := range words {
		words[i] = strings.ToLower(words[i])
	}
	return words
}

// isBlank reports whether a value cannot be a secret, or is hidden already.
func isBlank(value string) bool {
	return slices.Contains([]string{"", "true", "false", "null", "{}", "[]", MaskMarker, Marker}, strings.Trim(value, `"`))
}

// In {"name": "DB_PASSWORD", "value": "…"}, one member names the field and another has its value.
var (
	pairNames  = []string{"name", "key", "path", "field", "type", "parameterkey", "parametername"}
	pairValues = []string{"value", "values", "parametervalue"}
)

func isOneOf(names []string, name string) bool { return slices.Contains(names, strings.ToLower(name)) }
