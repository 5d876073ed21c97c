package preset

import (
	"regexp"
	"strings"
)

// secretMaps name the objects whose keys are the caller's, and whose values are all secret.
var secretMaps = []string{"credentialsmap", "customauthenticationcredentials", "runtimeenvironmentsecrets"}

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
