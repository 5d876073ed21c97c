package repeat

import (
	"regexp"
	"strings"
)

// randomUUID matches a UUID of version 4.
const randomUUID = `[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}`

var (
	// sdkKey matches the keys of SDKs that name themselves, such as stripe-node-retry-<UUID>.
	sdkKey = regexp.MustCompile(`^(stripe|stainless)-[a-z]+-retry-`)
	// stripeGoKey matches the keys of stripe-go: the time in nanoseconds and a random suffix.
	stripeGoKey = regexp.MustCompile(`^[0-9]{19}_[\w-]{6}$`)
	// uuidClient matches the User-Agent of the Stripe SDKs whose key is a bare uuidKey.
	uuidClient = regexp.MustCompile(`^Stripe/v[0-9]+ (Python|Ruby|Php|Java|\.Net)Bindings/`)
	// uuidKey matches any key with the shape of a UUID. Those of stripe-python 15.3.1 have random bits where the version belongs.
	uuidKey = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	// sdkToken matches the idempotency tokens of AWS's SDKs and of Terraform, also as a JSON string.
	sdkToken = regexp.MustCompile(`(?i)^"?(` + randomUUID + `|terraform-[0-9a-z]{26})"?$`)
)

// KeyOfClient classifies the key of a request by its form. key is its Idempotency-Key, or "". Programs choose UUIDs too, so
// one counts as generated only if the client is an SDK that generates such keys.
func KeyOfClient(key, userAgent string, id Identity) Key {
	switch {
	case key == "" && id.Token == "":
		return NoKey
	case key == "", sdkKey.MatchString(key):
		return GeneratedKey
	case uuidKey.MatchString(key) && uuidClient.MatchString(userAgent):
		return GeneratedKey
	case stripeGoKey.MatchString(key) && (id.Preset == "stripe" || strings.HasPrefix(userAgent, "Stripe/")):
		return GeneratedKey
	}
	return ChosenKey
}
