package display

import (
	"bytes"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"countersign/internal/call/request"
	"countersign/internal/text/boundedjson"
)

// canonical gives api_key, apiKey and Api-Key one spelling.
func canonical(name string) string { return strings.ReplaceAll(request.Canonical(name), "-", "") }

// path splits "users[0].ssn", with or without a leading "$.", into users, 0 and ssn.
func path(name string) []string {
	steps := strings.FieldsFunc(name, func(r rune) bool { return r == '.' || r == '[' || r == ']' })
	if len(steps) > 0 && steps[0] == "$" {
		steps = steps[1:]
	}
	for i, step := range steps {
		steps[i] = canonical(step)
	}
	return steps
}

func isEmpty(path []string) bool { return len(path) == 0 }

// namesNothing reports whether a path has only wildcards.
func namesNothing(path []string) bool {
	return !slices.ContainsFunc(path, func(step string) bool { return step != "*" })
}

// named returns the paths that name a field.
func named(paths [][]string) [][]string { return slices.DeleteFunc(slices.Clone(paths), namesNothing) }

var bracketsToDots = strings.NewReplacer("[", ".", "]", "")

// stepInto follows the paths that name a member: by its own name, by "*", or by several steps at once where the name
// has dots or brackets in it.
func stepInto(paths [][]string, name string) (out [][]string) {
	if strings.Contains(name, "[") {
		name = bracketsToDots.Replace(name)
	}
	n, name := strings.Count(name, ".")+1, canonical(name)
	for _, p := range paths {
		if p[0] == "*" || p[0] == name {
			out = append(out, p[1:])
		} else if n > 1 && n <= len(p) && strings.Join(p[:n], "") == name {
			out = append(out, p[n:])
		}
	}
	return out
}

// follow returns what remains of the paths below a nested name, such as users[0][ssn] or users.0.ssn. hidden is true if
// a path ends on the way.
func follow(paths [][]string, name string) (rest [][]string, hidden bool) {
	for _, step := range path(name) {
		if len(paths) == 0 || slices.ContainsFunc(paths, isEmpty) {
			break
		}
		next := stepInto(paths, step)
		if strings.Trim(step, "0123456789") == "" || step == "member" { // AWS writes a list as Users.member.1
			next = append(next, paths...)
		}
		paths = distinct(next)
	}
	return paths, slices.ContainsFunc(paths, isEmpty)
}

// hidesMember reports whether the paths hide a member of a JSON object, or everything in it.
func hidesMember(paths [][]string, name string) bool {
	rest, hidden := follow(paths, name)
	return hidden || slices.ContainsFunc(rest, func(p []string) bool { return len(p) == 1 && p[0] == "*" })
}

// maxPatchPaths bounds the paths for single operations of a JSON Patch. With more, all its values are hidden.
const maxPatchPaths = 100

// inPatch returns where the paths lead in a JSON Patch, which names a field in the path of an operation. It returns nil
// for any other body.
func inPatch(body []byte, paths [][]string) (out [][]string) {
	var operations []struct{ Op, Path any }
	if !bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) || boundedjson.Unmarshal(body, &operations) != nil {
		return nil
	}
	for i, o := range operations {
		pointer, ok := o.Path.(string)
		if !ok || o.Op == nil {
			continue
		}
		rest, _ := follow(paths, strings.ReplaceAll(pointer, "/", "."))
		for _, p := range rest {
			out = append(out, slices.Concat([]string{strconv.Itoa(i), "value"}, p))
		}
		if len(out) > maxPatchPaths {
			return [][]string{{"value"}}
		}
	}
	return out
}

// hidesPair reports whether the paths hide a parameter of a query or a form. A parameter that holds JSON is hidden whole
// if a path leads into it. The name is decoded, and the value is not.
func hidesPair(paths [][]string, name, value string) bool {
	root := canonical(request.Root(name))
	if slices.ContainsFunc(paths, func(p []string) bool { return len(p) < 2 && namesNothing(p) || strings.Join(p, "") == root }) {
		return true
	}
	rest, hidden := follow(paths, name)
	if hidden || len(rest) == 0 {
		return hidden
	}
	spans, _ := jsonSpans([]byte(request.UnescapeLoosely(value)), rest)
	return len(spans) > 0
}

// pairSpans returns the hidden values of a query or a form. It hides the value of a name that cannot be decoded,
// because a rule might cover it. It returns false if there are too many.
func pairSpans(text string, hides func(name, value string) bool) (spans []span, ok bool) {
	for at := 0; at < len(text) && len(spans) <= maxSpans(len(text)); {
		pair := text[at:]
		if end := strings.IndexAny(pair, "&;"); end >= 0 {
			pair = pair[:end]
		}
		raw, value, found := strings.Cut(pair, "=")
		name, err := url.QueryUnescape(raw)
		switch last := len(spans) - 1; {
		case found && (err != nil || hides(name, value)):
			spans = append(spans, span{from: at + len(raw) + 1, to: at + len(pair)})
		case !found && last >= 0 && spans[last].to == at-1 && text[at-1] == ';': // most servers read on after a semicolon
			spans[last].to = at + len(pair)
		}
		at += len(pair) + 1
	}
	return spans, len(spans) <= maxSpans(len(text))
}
