package callcheck

import (
	"slices"
	"strings"
)

// selectorNames are selectors that no prefix or ending below covers.
var selectorNames = []string{
	// account or user
	"as-user", "callerobjectid", "es-security-runas-user", "linked-customer-id", "login-customer-id", "mscrmcallerid",
	"paypal-auth-assertion", "sudo", "x-anchormailbox", "x-hasura-role", "x-hasura-user-id", "x-on-behalf-of", "x-run-as", "x-sudo",
	// target
	"accept-profile", "boxapi", "content-profile", "depth", "soapaction", "x-copy-from", "x-environment", "x-object-manifest",
	"x-presto-catalog", "x-presto-schema", "x-region", "x-symlink-target", "x-trino-catalog", "x-trino-schema",
	// version of an object
	"accept-datetime", "if", "lock-token", "x-contentful-version", "x-object-version", "x-resource-version", "x-version-id",
	// mode
	"fastly-soft-purge", "overwrite", "paypal-mock-response", "x-delete-after", "x-delete-at", "x-force", "x-mode", "x-preview",
}

// accountEndings and selectorEndings end the names of selectors of any vendor, with or without "-id" after them.
var (
	accountEndings = []string{
		"-account", "-accountid", "-database", "-merchant", "-namespace", "-org", "-organisation", "-organization",
		"-orgid", "-project", "-projectid", "-subaccount", "-tenant", "-tenantid", "-workspace",
	}
	selectorEndings = append([]string{
		"-on-behalf-of", "-check-only", "-dry-run", "-dryrun", "-live-mode", "-livemode", "-sandbox", "-simulate", "-test-mode", "-validate-only",
	}, accountEndings...)
)

// vendorPrefixes belong to APIs that take parameters in headers. Every header under them is a selector, except vendorNoise.
var vendorPrefixes = []string{
	"dropbox-api-", "stripe-", "x-amz-", "x-bz-", "x-consul-", "x-cos-", "x-goog-", "x-ms-", "x-nomad-", "x-obs-", "x-oss-", "x-vault-",
}

// vendorNoise follows a vendor prefix in headers that SDKs add to every request: dates, checksums, request ids, and the
// versions of the SDK and the API. An entry that ends in a hyphen is a prefix.
var vendorNoise = []string{
	"activity-id", "api-client", "api-version", "checksum-", "client-", "command-name", "content-crc64", "content-sha1", "content-sha256",
	"correlation-", "date", "gcs-idempotency-token", "hash", "index", "request", "request-id", "request-params", "request-root-id",
	"return-client-request-id", "sdk-", "te", "user-agent", "useragent", "version",
}

// Selector reports whether a header selects an account, a target, a version of an object or a mode. Without such a
// header the call is a different call.
func Selector(name string) bool {
	name = Normalize(name)
	for _, prefix := range vendorPrefixes {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			return !slices.ContainsFunc(vendorNoise, func(noise string) bool {
				return rest == noise || strings.HasSuffix(noise, "-") && strings.HasPrefix(rest, noise)
			}) || hasEnding(name, selectorEndings)
		}
	}
	return slices.Contains(selectorNames, name) || hasEnding(name, selectorEndings)
}

// SelectsAccount reports whether a header selects the account to which a URL belongs. One that selects a user, names the
// project that pays, or sets an object's metadata does not.
func SelectsAccount(name string) bool {
	name = Normalize(name)
	return hasEnding(name, accountEndings) && name != "x-goog-user-project" && !strings.Contains(name, "-meta-")
}

func hasEnding(name string, endings []string) bool {
	name = "-" + strings.TrimSuffix(name, "-id")
	return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(name, ending) })
}
