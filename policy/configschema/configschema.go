// Package configschema has the JSON Schema of the configuration, with which editors complete and explain it. The schema
// checks only the names of keys. make reference generates it; see TestReferencePageOfTheSchema in package policy.
package configschema

import _ "embed" // for the schema

// FileName is the name under which init writes the schema. Without the dot, it would be taken for configuration.
const FileName = ".countersign.schema.json"

// JSON is the schema.
//
//go:embed schema.json
var JSON string
