package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/goccy/go-yaml"
)

const (
	maxDescription = 64 << 20
	maxReferences  = 10 // in a chain, which may be a cycle
)

// object is a part of an OpenAPI description. Drafting reads a few fields and validates none, because published
// descriptions often break the specification.
type object map[string]any

func asObject(v any) object {
	o, _ := v.(map[string]any)
	return o
}

func (o object) child(key string) object { return asObject(o[key]) }

func (o object) text(key string) string {
	s, _ := o[key].(string)
	return s
}

func (o object) list(key string) []any {
	l, _ := o[key].([]any)
	return l
}

// readDescription reads OpenAPI 2 or 3, as JSON or YAML.
func readDescription(path string) (object, error) {
	file, err := os.Open(path) //nolint:gosec // the operator names it
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // only read
	raw, err := io.ReadAll(io.LimitReader(file, maxDescription+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > maxDescription {
		return nil, fmt.Errorf("%s is larger than 64 MiB", path)
	}
	var root map[string]any
	if json.Unmarshal(raw, &root) != nil {
		if err := yaml.UnmarshalWithOptions(raw, &root, yaml.AllowDuplicateMapKey()); err != nil {
			return nil, fmt.Errorf("%s is not a JSON or YAML object: %s", path, yaml.FormatError(err, false, false))
		}
	}
	if len(object(root).child("paths")) == 0 {
		return nil, errors.New(path + " has no paths. Give an OpenAPI description")
	}
	return root, nil
}

// resolve follows references within the description. It returns nil for a reference to another file.
func (o object) resolve(part object) object {
	for range maxReferences {
		ref := part.text("$ref")
		if ref == "" {
			return part
		}
		pointer, local := strings.CutPrefix(ref, "#/")
		if !local {
			return nil
		}
		part = o
		for key := range strings.SplitSeq(pointer, "/") {
			part = part.child(strings.NewReplacer("~1", "/", "~0", "~").Replace(key))
		}
	}
	return nil
}

// serverPath returns the path that the description puts before each of its paths.
func (o object) serverPath() string {
	path := o.text("basePath")
	if servers := o.list("servers"); len(servers) > 0 {
		server := asObject(servers[0])
		address := server.text("url")
		for name, variable := range server.child("variables") {
			address = strings.ReplaceAll(address, "{"+name+"}", asObject(variable).text("default"))
		}
		if u, err := url.Parse(address); err == nil && strings.HasPrefix(u.Path, "/") {
			path = u.Path
		}
	}
	return strings.TrimRight(path, "/")
}
