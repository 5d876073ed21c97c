// Package sdktest has only tests. They run the recipes of docs/sdks.md with the vendors' own npm packages, through a
// built countersign binary. scripts/ensure-sdks installs the packages.
package sdktest
