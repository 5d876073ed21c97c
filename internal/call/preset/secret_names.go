package preset

import (
	"regexp"
	"slices"
	"strings"
)

// secretEndings are how the names of secret fields end, in the form that [bare] returns. They come from botocore's models
// and from the references of the other APIs.
var secretEndings = strings.Fields(`
	password passwords passphrase passwordverifier keytab connectionstring cvc idnumber twofactorpin
	secret secretstring secretbinary secretvalue secrethash secrettoauthenticateinitiator secrettoauthenticatetarget encryptedvalue
	credential credentials authorization authcode authorizationcode authenticationcode1 authenticationcode2
	apikey apikeyvalue authkey clientkey privatekey secretaccesskey secretkey sharedkey signingkey
	accesstoken apitoken authorizationtoken authtoken bearertoken hectoken identitytoken idtoken jointoken jwttoken refreshtoken
	rotationtoken secrettoken sessiontoken subjecttoken tradeintoken usertoken
	importmanifesturl policysignature presignedurl samlassertion`)

// secretMaps name the objects whose keys are the caller's, and whose values are all secret.
var secretMaps = []string{"credentialsmap", "customauthenticationcredentials", "runtimeenvironmentsecrets"}

// bare returns a name in lower case, without separators.
func bare(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || r == '.' {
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
	plain := bare(name)
	if strings.HasPrefix(value, "arn:") && mayBeReference.MatchString(plain) {
		return false
	}
	if strings.HasSuffix(strings.ToLower(name), "_token") {
		return !strings.HasSuffix(plain, "pagetoken") && !strings.HasSuffix(plain, "nexttoken")
	}
	return plain == "token" || slices.ContainsFunc(secretEndings, func(ending string) bool { return strings.HasSuffix(plain, ending) })
}

// mayBeReference matches the names that AWS also uses for the ARN of a role or of a stored secret.
var mayBeReference = regexp.MustCompile(`(secret|credentials?)$`)

// secretWrites lists the REST calls that have secrets under ordinary names. The name of each route is a pattern for those
// fields, at the top level of the body or in the query.
var secretWrites = map[string][]route{
	"gitlab": routes(`
		POST,PUT /{kind}/{id}/variables/{rest...}                          value
		POST,PUT /projects/{id}/pipeline_schedules/{n}/variables/{rest...} value
		POST,PUT /projects/{id}/pages/domains/{rest...}                    key
		POST,PUT /projects/{id}/integrations/{name}                        webhook
		POST,PUT /projects/{id}/services/{name}                            webhook
		POST,PUT /{kind}/{id}/hooks/{rest...}                              value|custom_headers|url_variables
		POST,PUT /hooks/{rest...}                                          value|custom_headers|url_variables
		POST     /projects/{id}/secure_files                               file
		POST     /projects/{id}/terraform/state/{name}                     outputs|resources`),
	"stripe": routes(`
		POST /apps/secrets            payload
		POST /issuing/cards/{rest...} pin`),
}

// awsSecretFields lists the operations that have secrets under ordinary names, with a pattern for those fields.
var awsSecretFields = map[string]string{
	"Encrypt":                          `Plaintext`,
	"PutParameter":                     `Value`,
	"CreatePlatformApplication":        `Attributes\.entry\.\d+\.value`,
	"SetPlatformApplicationAttributes": `Attributes\.entry\.\d+\.value`,
}

// fieldPatterns holds the compiled patterns of secretWrites and awsSecretFields.
var fieldPatterns = func() map[string]*regexp.Regexp {
	out := make(map[string]*regexp.Regexp)
	add := func(pattern string) { out[pattern] = regexp.MustCompile(`(?i)^(` + pattern + `)$`) }
	for _, pattern := range awsSecretFields {
		add(pattern)
	}
	for _, writes := range secretWrites {
		for _, r := range writes {
			add(r.name)
		}
	}
	return out
}()

// awsOwnSecrets returns the pattern for the fields that are secret in this operation only, or nil. It reads the
// operation leniently, because a call that AWS will refuse is shown to approvers too.
func awsOwnSecrets(r reading) *regexp.Regexp {
	target := text(r.Headers().Get("x-amz-target"))
	action := target[strings.LastIndexByte(target, '.')+1:]
	if action == "" && r.IsForm() {
		action = text(r.Form().Get("Action"))
	}
	if action == "PutParameter" { // without a type, it overwrites a parameter that may be a SecureString
		if kind := text(r.BodyAlone().Get("Type")); kind == "String" || kind == "StringList" {
			return nil
		}
	}
	return fieldPatterns[awsSecretFields[action]]
}

// restOwnSecrets is [awsOwnSecrets] for a REST API.
func (a API) restOwnSecrets(method string, r reading) *regexp.Regexp {
	writes := secretWrites[a.Preset]
	if len(writes) == 0 {
		return nil
	}
	path := a.restPath(r)
	for _, write := range writes {
		if _, ok := write.match(method, path); ok {
			return fieldPatterns[write.name]
		}
	}
	return nil
}
