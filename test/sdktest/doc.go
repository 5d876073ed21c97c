// Package sdktest has only tests. They run the recipes of docs/reference/clients.md with the vendors' own SDKs and CLIs, through a
// built countersign binary. scripts/test-servers runs those with the build tag "servers", which need real servers.
package sdktest
