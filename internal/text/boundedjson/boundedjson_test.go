package boundedjson_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/text/boundedjson"
)

type user struct{ ID, Name, Email, Team string }

type page struct {
	Users []user `json:"members"`
	IDs   []string
	Raw   json.RawMessage
	Any   any
}

func list(name, item string) []byte {
	return []byte(`{"` + name + `":[` + strings.Repeat(item+",", (1<<20)/(len(item)+1)) + item + `]}`)
}

func TestRefusesJSONThatWouldTakeTooMuchMemory(t *testing.T) {
	t.Parallel()
	for name, text := range map[string][]byte{
		"empty structs":       list("members", "{}"),
		"the wrong type":      list("MEMBERS", "0"),
		"small maps":          list("Any", `{"":0}`),
		"nested lists":        list("Any", "[[[[]]]]"),
		"too deep, if unused": []byte(`{"other":` + strings.Repeat("[", 500) + strings.Repeat("]", 500) + "}"),
	} {
		var got page
		assert.ErrorIs(t, boundedjson.Unmarshal(text, &got), boundedjson.ErrTooComplex, name)
		assert.Zero(t, got, name)
	}
}

func TestAcceptsOrdinaryJSON(t *testing.T) {
	t.Parallel()
	for name, text := range map[string][]byte{
		"structs":        list("members", `{"ID":"U1"}`),
		"short strings":  list("IDs", `"a"`),
		"kept as it is":  list("Raw", "{}"),
		"skipped":        list("other", "{}"),
		"schemas":        list("Any", `{"type":"string","minLength":1}`),
		"decimals":       list("Any", "0.5"),
		"dense but tiny": []byte(`{"Any":[{},{},{},0,0,0]}`),
	} {
		assert.NoError(t, boundedjson.Check(text, new(page)), name)
	}
	var syntax *json.SyntaxError
	require.ErrorAs(t, boundedjson.Unmarshal([]byte(`{"IDs":[`), new(page)), &syntax)
}
