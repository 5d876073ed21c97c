// Package identity verifies the OpenID Connect tokens (JWTs) that people present to the API,
// using the keys that their issuer publishes.
//
// A token is accepted if a configured login names its exact issuer and its audience, if it is
// signed with one of that issuer's keys using RS256, ES256 or EdDSA, and if it is valid now,
// within [Leeway]. Any other token is [ErrInvalid]. If the provider's keys cannot be fetched and
// the cached ones are too old, the error is [ErrUnavailable].
//
// This package does not map an [Identity] to a person in the configuration.
package identity
