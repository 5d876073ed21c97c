package config

// Auth says how Countersign signs in to an upstream. Exactly one field is set.
//
// The JSON of these types is part of the upstream's digest. A new field needs omitempty or omitzero.
type Auth struct {
	OAuth2    *OAuth2Auth    `json:",omitempty"`
	AWS       *AWSAuth       `json:",omitempty"`
	GCP       *GCPAuth       `json:",omitempty"`
	GitHubApp *GitHubAppAuth `json:",omitempty"`
	Basic     *BasicAuth     `json:",omitempty"`
	Query     *QueryAuth     `json:",omitempty"`
}

// OAuth2Auth gets a bearer token with the client credentials grant.
type OAuth2Auth struct {
	TokenURL               string
	ClientID, ClientSecret Secret
	// Scopes is sorted.
	Scopes []string
	// Params are added to the token request, such as audience or resource.
	Params map[string]string
	// SecretInBody sends the client id and secret as form fields instead of with Basic authentication.
	SecretInBody bool
}

// AWSAuth signs requests with Signature Version 4. The keys come from exactly one of AccessKeyID, WebIdentityToken and
// MetadataURL.
type AWSAuth struct {
	Region, Service                            string
	AccessKeyID, SecretAccessKey, SessionToken Secret
	// Role is the ARN of a role to assume at STSURL, or "".
	Role, ExternalID, STSURL string
	// WebIdentityToken is an OIDC token that is exchanged for Role.
	WebIdentityToken Secret
	// MetadataURL is the address of the instance metadata service or, with ContainerPath, of the container credentials
	// service. It has no default.
	MetadataURL                   string
	ContainerPath, ContainerToken Secret
}

// GCPAuth gets a token for a Google service account, from exactly one of Key and MetadataURL.
type GCPAuth struct {
	// Key is the JSON key file of the service account.
	Key Secret
	// MetadataURL is the address of the metadata server. It has no default.
	MetadataURL string
	// Scopes is sorted. It is empty if Audience is set.
	Scopes []string
	// Audience asks for an ID token instead of an access token.
	Audience string
	// Subject is the user to act as, with domain-wide delegation.
	Subject string
}

// GitHubAppAuth gets an installation access token of a GitHub App.
type GitHubAppAuth struct {
	APIURL, AppID, InstallationID string
	PrivateKey                    Secret
	// Repositories, which is sorted, and Permissions narrow the token. Empty means all that the installation has.
	Repositories []string
	Permissions  map[string]string
}

// BasicAuth is HTTP Basic authentication.
type BasicAuth struct {
	Username, Password Secret
}

// QueryAuth adds a secret query parameter to every call.
type QueryAuth struct {
	Name  string
	Value Secret
}

// AuthSecrets returns the Secret fields by name. a may be nil.
func AuthSecrets(a *Auth) map[string]*Secret {
	switch {
	case a == nil:
		return nil
	case a.OAuth2 != nil:
		return map[string]*Secret{"client_id": &a.OAuth2.ClientID, "client_secret": &a.OAuth2.ClientSecret}
	case a.AWS != nil:
		return map[string]*Secret{
			"access_key_id": &a.AWS.AccessKeyID, "secret_access_key": &a.AWS.SecretAccessKey, "session_token": &a.AWS.SessionToken,
			"web_identity_token": &a.AWS.WebIdentityToken, "container_path": &a.AWS.ContainerPath, "container_token": &a.AWS.ContainerToken,
		}
	case a.GCP != nil:
		return map[string]*Secret{"key": &a.GCP.Key}
	case a.GitHubApp != nil:
		return map[string]*Secret{"private_key": &a.GitHubApp.PrivateKey}
	case a.Basic != nil:
		return map[string]*Secret{"username": &a.Basic.Username, "password": &a.Basic.Password}
	case a.Query != nil:
		return map[string]*Secret{"value": &a.Query.Value}
	}
	return nil
}
