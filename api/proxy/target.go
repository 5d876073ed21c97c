package proxy

import (
	"errors"
	"net/url"
	"strings"
)

// Prefix is the path below which a request is itself the call.
const Prefix = "/proxy/"

// ErrEmptyQuery is the error for a target that ends with a question mark.
var ErrEmptyQuery = errors.New("an empty query cannot be sent; leave the question mark out")

// ParseTarget splits a raw request target of the form /proxy/{upstream}{path}?{query}. It decodes and normalizes
// nothing, so that the approved call is exactly the one that is sent.
func ParseTarget(target string) (upstream, path, query string, err error) {
	rest, ok := strings.CutPrefix(target, Prefix)
	if !ok {
		return "", "", "", errors.New("the request target must begin with " + Prefix + ", without a scheme and host")
	}
	address, query, hasQuery := strings.Cut(rest, "?")
	if hasQuery && query == "" {
		return "", "", "", ErrEmptyQuery
	}
	upstream, path, _ = strings.Cut(address, "/")
	return upstream, "/" + path, query, nil
}

// ParsePresetTarget is ParseTarget for an upstream with a preset, given what follows its name. It accepts an empty
// query as none. The path is empty only if that differs from "/", which is when the base URL has a path.
func ParsePresetTarget(target string, base *url.URL) (path, query string) {
	path, query, _ = strings.Cut(target, "?")
	if path == "" && base.Path == "" {
		path = "/"
	}
	return path, query
}
