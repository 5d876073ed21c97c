package display

import (
	"regexp"
	"slices"
	"strings"
)

// secretEndings are how the names of secret fields end, in the form that [BareName] returns. They come from botocore's models
// and from the references of the other APIs.
var secretEndings = strings.Fields(`
	password passwords passphrase passwordverifier keytab connectionstring cvc idnumber twofactorpin
	secret secretstring secretbinary secretvalue secrethash secrettoauthenticateinitiator secrettoauthenticatetarget encryptedvalue
	credential credentials authorization authcode authorizationcode authenticationcode1 authenticationcode2
	apikey apikeyvalue authkey clientkey privatekey secretaccesskey secretkey sharedkey signingkey
	accesstoken apitoken authorizationtoken authtoken bearertoken hectoken identitytoken idtoken jointoken jwttoken refreshtoken
	rotationtoken secrettoken sessiontoken subjecttoken tradeintoken usertoken
	importmanifesturl policysignature presignedurl samlassertion`)

// pagingEndings are how the names of paging tokens end.
var pagingEndings = strings.Fields(`pagetoken pagingtoken paginationtoken nexttoken prevtoken previoustoken continuationtoken cursortoken
	starttoken startingtoken aftertoken beforetoken offsettoken resumetoken scrolltoken skiptoken deltatoken synctoken`)

func hasEnding(name string, endings []string) bool {
	return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(name, ending) })
}

// BareName returns a name in lower case, without separators.
func BareName(name string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("_-.[]", r) {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

// IsSecret reports whether a field with this name and text holds a secret. Most of AWS's tokens only identify a page or
// a request, so a name such as NextToken counts only if it is listed.
func IsSecret(name, value string) bool {
	if name == "" || value == "" || value == "true" || value == "false" {
		return false
	}
	plain := BareName(name)
	if strings.HasPrefix(value, "arn:") && mayBeReference.MatchString(plain) {
		return false
	}
	if strings.HasSuffix(strings.ToLower(name), "_token") {
		return !hasEnding(plain, pagingEndings)
	}
	return plain == "token" || hasEnding(plain, secretEndings)
}

// mayBeReference matches the names that AWS also uses for the ARN of a role or of a stored secret.
var mayBeReference = regexp.MustCompile(`(secret|credentials?)$`)
