package openapidoc

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var methods = []string{"DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"}

// Placeholder matches a {name} in a path.
var Placeholder = regexp.MustCompile(`\{[^{}]+\}`)

// Operation is an operation whose inputs are not resolved yet.
type Operation struct {
	// ID is the operationId, or else the result of String.
	ID string
	// Path is as the document writes it.
	Method, Path         string
	Summary, Description string

	doc       *Document
	own, item Object // the operation and its path item
}

// String returns "METHOD /path", which is unique in a document.
func (op Operation) String() string { return op.Method + " " + op.Path }

// Select returns the operations that have one of the allowed methods and match a selector, in the order of their paths.
// A selector is an ID, "METHOD /path", a pattern for either in which * stands for any text, or "tag:NAME". Without
// selectors every operation matches, and the warnings name the paths that cannot be read.
func (d *Document) Select(selectors, allowed []string) (selected []Operation, warnings []string, err error) {
	all, warnings := d.operations()
	chosen := make([]bool, len(all))
	for _, selector := range selectors {
		matches, needs, found := matcher(selector, all), "", false
		for i, op := range all {
			switch {
			case !matches(op):
			case slices.Contains(allowed, op.Method):
				chosen[i], found = true, true
			default:
				needs = op.Method
			}
		}
		switch {
		case !found && needs != "":
			return nil, nil, fmt.Errorf("operation %q needs the method %s, but only %s can be used", selector, needs, strings.Join(allowed, ", "))
		case !found:
			return nil, nil, fmt.Errorf(`it has no operation %q; write an ID, "METHOD /path", a pattern with *, or tag:NAME`, selector)
		}
		warnings = nil
	}
	for i, op := range all {
		if chosen[i] || len(selectors) == 0 && slices.Contains(allowed, op.Method) {
			selected = append(selected, op)
		}
	}
	return selected, warnings, nil
}

// matcher prefers an exact name, because an ID may itself look like a tag or a pattern.
func matcher(selector string, all []Operation) func(Operation) bool {
	exact := func(op Operation) bool { return op.ID == selector || op.String() == selector }
	if slices.ContainsFunc(all, exact) {
		return exact
	}
	name, byTag := strings.CutPrefix(selector, "tag:")
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(name, "?")), `\*`, ".*") + "$")
	if byTag {
		return func(op Operation) bool { return slices.ContainsFunc(op.own.Texts("tags"), pattern.MatchString) }
	}
	return func(op Operation) bool { return pattern.MatchString(op.ID) || pattern.MatchString(op.String()) }
}

func (d *Document) operations() (all []Operation, warnings []string) {
	paths := d.root.Child("paths")
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if strings.HasPrefix(path, "x-") {
			continue
		}
		item, _, err := d.Resolve(paths.Child(path))
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("the path %q is left out: %s", path, err))
		}
		for _, method := range methods {
			if own := item.Child(strings.ToLower(method)); own != nil {
				all = append(all, Operation{
					ID: cmp.Or(own.Text("operationId"), method+" "+path), Method: method, Path: path, doc: d, own: own, item: item,
					Summary: strings.TrimSpace(own.Text("summary")), Description: strings.TrimSpace(own.Text("description")),
				})
			}
		}
	}
	return all, warnings
}

// Target returns the operation's path below an upstream's base URL, with its placeholders, and the query that some
// documents write into a path. The path includes the part of the server's path that the base URL lacks. If the base
// URL has an unrelated path, or is nil, it replaces the server.
func (op Operation) Target(base *url.URL) (path, query string, err error) {
	path, _, _ = strings.Cut(op.Path, "#") // documents use a fragment to list a path twice
	path, query, _ = strings.Cut(path, "?")
	if path = "/" + strings.TrimPrefix(path, "/"); base == nil {
		return path, query, nil
	}
	general := servers(op.doc.root)
	if len(general) == 0 {
		general = []*url.URL{{Path: op.doc.root.Text("basePath")}}
	}
	own := general
	for _, part := range []Object{op.item, op.own} {
		if listed := servers(part); len(listed) > 0 {
			own = listed
		}
	}
	sameHost := func(u *url.URL) bool { return strings.EqualFold(u.Hostname(), base.Hostname()) }
	if slices.ContainsFunc(own, sameHost) {
		own = slices.DeleteFunc(own, func(u *url.URL) bool { return !sameHost(u) })
	} else if own[0].Host != "" && slices.ContainsFunc(general, sameHost) {
		return "", "", fmt.Errorf("it is served by %q, which needs an upstream of its own", own[0].Host)
	}
	for _, server := range own {
		full := strings.TrimRight("/"+strings.TrimPrefix(strings.TrimPrefix(server.Path, "./"), "/"), "/.") + path
		if rest, below := strings.CutPrefix(full, strings.TrimRight(base.Path, "/")+"/"); below {
			return "/" + rest, query, nil
		}
	}
	return path, query, nil
}

// servers returns the addresses that a part lists, with the defaults of their variables.
func servers(part Object) (out []*url.URL) {
	for _, item := range part.List("servers") {
		server := AsObject(item)
		address := Placeholder.ReplaceAllStringFunc(server.Text("url"), func(name string) string {
			if value := server.Child("variables").Child(strings.Trim(name, "{}"))["default"]; value != nil {
				return fmt.Sprint(value)
			}
			return name
		})
		if first, _, _ := strings.Cut(address, "/"); strings.ContainsAny(strings.Trim(first, ".:"), ".:") || first == "localhost" {
			address = "//" + address // a host without a scheme
		}
		if u, err := url.Parse(address); err == nil && !strings.Contains(u.Path, "{") {
			out = append(out, u)
		}
	}
	return out
}
