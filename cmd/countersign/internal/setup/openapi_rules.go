package setup

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/callcheck"
)

// draftRule is the rule for one operation.
type draftRule struct {
	Name, Method, Path, Title string
	Fields                    []approvals.SummaryField
	shape                     string // the path with placeholder in place of each variable
}

const (
	maxDraftFields = 6
	placeholder    = "\x7f" // sorts after every literal
)

var (
	literalSegment = regexp.MustCompile(`^([\w~$@,=+!()-][\w.~$@:,=+!()-]*|\.[\w-][\w.-]*)$`)
	notInName      = regexp.MustCompile(`[^A-Za-z0-9]+`)
	notInTitle     = regexp.MustCompile(`[^\pL\pN.,:'()/_-]+`)
	fieldName      = regexp.MustCompile(`^[A-Za-z]\w{0,39}$`)
	secretName     = regexp.MustCompile(`(?i)password|secret|token|key|encrypted|cvc`)
	celReserved    = strings.Fields("as break const continue else false for function if import in let loop namespace null package return true var void while")
)

// draftRules returns a rule for each operation that changes something, and the operations that a rule cannot tell from
// others. basePath is the path of the upstream's base URL. Literal paths come before the templates that also match them.
func draftRules(file, basePath string) (rules []draftRule, skipped []string, err error) {
	doc, err := readDescription(file)
	if err != nil {
		return nil, nil, err
	}
	paths, prefix := doc.child("paths"), doc.serverPath()
	names, shapes := map[string]bool{"secrets": true, "read": true, "other-reads": true, "upload-parts": true, "write": true}, map[string]bool{}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		for _, method := range []string{"POST", "PUT", "PATCH", "DELETE"} {
			operation := doc.resolve(paths.child(path)).child(strings.ToLower(method))
			if operation == nil {
				continue
			}
			r := draftRule{Method: method}
			if !r.setPath(callPath(basePath, prefix, path)) || shapes[method+r.shape] {
				skipped = append(skipped, method+" "+path)
				continue
			}
			shapes[method+r.shape] = true
			r.Name = uniqueName(cmp.Or(operation.text("operationId"), method+path), names)
			r.Title = cmp.Or(plainTitle(operation.text("summary")), plainTitle(method+" "+path))
			r.addBodyFields(doc, doc.resolve(operation.child("requestBody")))
			rules = append(rules, r)
		}
	}
	slices.SortStableFunc(rules, func(a, b draftRule) int { return strings.Compare(a.shape, b.shape) })
	return rules, skipped, nil
}

// callPath returns an operation's path relative to the upstream's base URL.
func callPath(basePath, serverPath, path string) string {
	if rest, ok := strings.CutPrefix(serverPath+path, basePath+"/"); ok {
		return "/" + rest
	}
	return path
}

// setPath converts an OpenAPI path, and adds a field for each variable. It returns false if no template matches the
// same calls, as for /jobs/{id}:cancel.
func (r *draftRule) setPath(path string) bool {
	segments := strings.Split(path, "/")
	if len(segments) < 2 || segments[0] != "" {
		return false
	}
	for i, segment := range segments[1:] {
		shape := segment
		if name := strings.Trim(segment, "{}"); segment == "{"+name+"}" && !strings.ContainsAny(name, "{}") {
			if name = strings.ReplaceAll(name, "-", "_"); !fieldName.MatchString(name) || strings.Contains(r.Path, "{"+name+"}") {
				name = fmt.Sprintf("segment%d", i+1)
			}
			segment, shape = "{"+name+"}", placeholder
			r.addField("vars", name)
		} else if trailingSlash := segment == "" && i == len(segments)-2; !trailingSlash && !literalSegment.MatchString(segment) {
			return false
		}
		r.Path, r.shape = r.Path+"/"+segment, r.shape+"/"+shape
	}
	return true
}

func (r *draftRule) addField(variable, name string) {
	if len(r.Fields) == maxDraftFields || slices.ContainsFunc(r.Fields, func(f approvals.SummaryField) bool { return f.Label == name }) {
		return
	}
	value := variable + "." + name
	if slices.Contains(celReserved, name) {
		value = fmt.Sprintf("%s['%s']", variable, name)
	}
	r.Fields = append(r.Fields, approvals.SummaryField{Label: name, Value: value})
}

// addBodyFields adds the body's required and commonly important scalars. The card lists the other fields of a call itself.
func (r *draftRule) addBodyFields(doc, body object) {
	variable, media := "form", body.child("content").child("application/x-www-form-urlencoded")
	if asJSON := body.child("content").child("application/json"); asJSON != nil {
		if body["required"] != true {
			return // the summary would fail for a call without a body
		}
		variable, media = "body", asJSON
	}
	schema := doc.resolve(media.child("schema"))
	for _, item := range slices.Concat(schema.list("required"), []any{"amount", "currency", "name", "title", "email"}) {
		name, _ := item.(string)
		kind := doc.resolve(schema.child("properties").child(name)).text("type")
		if slices.Contains([]string{"string", "integer", "number", "boolean"}, kind) &&
			fieldName.MatchString(name) && !secretName.MatchString(name) && !callcheck.LooksLikeCredential(name) {
			r.addField(variable, name)
		}
	}
}

func uniqueName(text string, taken map[string]bool) string {
	base := cmp.Or(strings.Trim(notInName.ReplaceAllString(text, "-"), "-"), "operation")
	base = base[:min(len(base), 58)]
	name := base
	for n := 2; taken[strings.ToLower(name)]; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	taken[strings.ToLower(name)] = true
	return name
}

// plainTitle drops markup, so that a description cannot put an expression into a title.
func plainTitle(text string) string {
	title := []rune(strings.TrimSpace(notInTitle.ReplaceAllString(text, " ")))
	return strings.TrimSpace(string(title[:min(len(title), 100)]))
}
