package callcheck

import (
	"maps"
	"slices"
	"strings"
)

// Why a header is sensitive. Each text follows the header's name in a message.
const (
	otherCall  = "would make a server act on another method, path or host than the one that is approved"
	otherUser  = "would make a server act for another user"
	credential = "is a second credential; Countersign adds the upstream's own"
	connection = "is about the connection and cannot be passed on"
	upgrade    = "asks for a WebSocket or another protocol, which Countersign does not support; use plain HTTP requests"
)

// sensitiveHeaders is keyed by normalized name.
var sensitiveHeaders = map[string]string{
	"x-http-method": otherCall, "x-http-method-override": otherCall, "x-method-override": otherCall,
	"x-original-url": otherCall, "x-original-uri": otherCall, "x-original-host": otherCall, "x-original-method": otherCall,
	"x-rewrite-url": otherCall, "x-override-url": otherCall, "x-host": otherCall,
	"x-forwarded-prefix": otherCall, "x-forwarded-path": otherCall, "x-forwarded-uri": otherCall, "x-forwarded-method": otherCall,
	"x-envoy-original-path": otherCall, "x-envoy-original-host": otherCall, "destination": otherCall,

	"x-forwarded-user": otherUser, "x-forwarded-email": otherUser, "x-forwarded-groups": otherUser,
	"x-forwarded-preferred-username": otherUser, "x-remote-user": otherUser, "remote-user": otherUser,
	"x-authenticated-user": otherUser, "x-user": otherUser, "x-auth-request-user": otherUser, "x-auth-request-email": otherUser,

	"cookie": credential, "cookie2": credential, "proxy-authorization": credential, "x-api-key": credential, "api-key": credential,
	"x-auth-token": credential, "x-access-token": credential, "x-forwarded-access-token": credential, "x-amz-security-token": credential,
	"x-authorization": credential, "x-csrf-token": credential,

	"te": connection, "trailer": connection, "proxy": connection, "early-data": connection,

	"upgrade": upgrade, "sec-websocket-key": upgrade, "sec-websocket-protocol": upgrade,
	"sec-websocket-version": upgrade, "sec-websocket-extensions": upgrade,
}

// sensitivePrefixes begin the names of further headers that act for another user.
var sensitivePrefixes = []string{"impersonate-", "x-impersonate-"}

// Sensitive says why a header is never dropped silently and never matched by a wildcard. It returns "" for other headers.
func Sensitive(name string) string {
	name = Normalize(name)
	if slices.ContainsFunc(sensitivePrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
		return otherUser
	}
	return sensitiveHeaders[name]
}

// SensitiveNames lists the sensitive headers, so that a test can compare them with the API's documentation.
func SensitiveNames() []string {
	names := slices.Collect(maps.Keys(sensitiveHeaders))
	for _, prefix := range sensitivePrefixes {
		names = append(names, prefix+"*")
	}
	return names
}
