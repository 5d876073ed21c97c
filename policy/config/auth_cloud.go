package config

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

const defaultGCPScope = "https://www.googleapis.com/auth/cloud-platform"

var (
	awsName         = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{0,63}$`)
	awsRole         = regexp.MustCompile(`^arn:[a-z-]+:iam::[^:\s]*:role/\S+$`)
	githubAppID     = regexp.MustCompile(`^[A-Za-z0-9.]{1,64}$`)
	githubInstallID = regexp.MustCompile(`^[0-9]{1,19}$`)
	githubRepo      = regexp.MustCompile(`^[A-Za-z0-9._-]{1,100}$`)
)

func (d *Decoder) awsAuth(n ast.Node, a *Auth) {
	c := &AWSAuth{}
	d.Object(n, "aws", yamlfile.Fields{
		"region":             d.textMatching(&c.Region, awsName, "region must be a name such as eu-west-1"),
		"service":            d.textMatching(&c.Service, awsName, "service must be a signing name such as s3"),
		"access_key_id":      d.textOrSecret(&c.AccessKeyID, HeaderSafe),
		"secret_access_key":  d.Secret(&c.SecretAccessKey, nil),
		"session_token":      d.Secret(&c.SessionToken, HeaderSafe),
		"role":               d.textMatching(&c.Role, awsRole, "role must be an ARN such as arn:aws:iam::123456789012:role/name"),
		"external_id":        d.plainText(&c.ExternalID),
		"sts_url":            d.serviceURL("sts_url", &c.STSURL),
		"web_identity_token": d.Secret(&c.WebIdentityToken, nil),
		"metadata_url":       d.serviceURL("metadata_url", &c.MetadataURL),
		"container_path":     d.textOrSecret(&c.ContainerPath, absolutePath),
		"container_token":    d.Secret(&c.ContainerToken, HeaderSafe),
	}, "region", "service")
	d.exactlyOne(n, "aws", "access_key_id", "web_identity_token", "metadata_url")
	d.requires(n,
		[2]string{"access_key_id", "secret_access_key"}, [2]string{"secret_access_key", "access_key_id"},
		[2]string{"session_token", "access_key_id"}, [2]string{"web_identity_token", "role"},
		[2]string{"external_id", "role"}, [2]string{"sts_url", "role"},
		[2]string{"container_path", "metadata_url"}, [2]string{"container_token", "container_path"},
	)
	if has(n, "external_id") && has(n, "web_identity_token") {
		d.Problem(d.At(n), "remove external_id", "AWS accepts no external_id with a web_identity_token")
	}
	if c.Role != "" && c.STSURL == "" {
		c.STSURL = regionalSTS(c.Region)
	}
	a.AWS = c
}

func regionalSTS(region string) string {
	if strings.HasPrefix(region, "cn-") {
		return "https://sts." + region + ".amazonaws.com.cn"
	}
	return "https://sts." + region + ".amazonaws.com"
}

func absolutePath(value string) error {
	if !strings.HasPrefix(value, "/") {
		return errors.New("does not start with /")
	}
	return HeaderSafe(value)
}

func (d *Decoder) gcpAuth(n ast.Node, a *Auth) {
	c := &GCPAuth{}
	d.Object(n, "gcp", yamlfile.Fields{
		"key":          d.Secret(&c.Key, nil),
		"metadata_url": d.serviceURL("metadata_url", &c.MetadataURL),
		"scopes":       d.sortedNames("scopes", &c.Scopes, scopeName, "a scope must not contain spaces or quotes; list each one separately"),
		"audience":     d.plainText(&c.Audience),
		"subject":      d.plainText(&c.Subject),
	})
	d.exactlyOne(n, "gcp", "key", "metadata_url")
	d.requires(n, [2]string{"subject", "key"})
	switch {
	case c.Audience != "" && len(c.Scopes) > 0:
		d.Problem(d.At(n), "remove one of them", "audience asks for an ID token, which has no scopes")
	case c.Audience == "" && len(c.Scopes) == 0:
		c.Scopes = []string{defaultGCPScope}
	}
	a.GCP = c
}

func (d *Decoder) githubAppAuth(n ast.Node, a *Auth) {
	c := &GitHubAppAuth{}
	d.Object(n, "github_app", yamlfile.Fields{
		"app_id":          d.textMatching(&c.AppID, githubAppID, "app_id must be the app's id or client id"),
		"installation_id": d.textMatching(&c.InstallationID, githubInstallID, "installation_id must be a number"),
		"private_key":     d.Secret(&c.PrivateKey, nil),
		"repositories":    d.sortedNames("repositories", &c.Repositories, githubRepo, "write a repository's name without its owner"),
		"permissions":     d.textMap("permissions", &c.Permissions),
		"api_url":         d.serviceURL("api_url", &c.APIURL),
	}, "app_id", "installation_id", "private_key")
	a.GitHubApp = c
}

// GithubAPI returns the root of the REST API on the host of base. GitHub Enterprise Server has it under /api/v3.
func GithubAPI(base *url.URL) string {
	root := base.Scheme + "://" + base.Host
	if strings.HasPrefix(base.Path+"/", "/api/") {
		return root + "/api/v3"
	}
	return root
}
