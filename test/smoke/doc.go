// Package smoke tests the built countersign binary from outside, as a new user and an operator would run it.
// `make smoke` runs it. The tests of api and api/slack cover the details of each endpoint and button.
package smoke
