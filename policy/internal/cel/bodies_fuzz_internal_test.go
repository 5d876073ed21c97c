package cel

import (
	"encoding/json"
	"net/url"
	"slices"
	"testing"

	"cel.dev/cel-go/common/types"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func postInput(contentType, query, body string) *Input {
	return &Input{Call: approvals.Call{
		Method: "POST", Query: query, Body: []byte(body), Headers: []approvals.Header{{Name: "Content-Type", Value: contentType}},
	}}
}

// FuzzForm checks that a readable value is the only one that net/url finds in the query and the form together.
func FuzzForm(f *testing.F) {
	f.Add("a=1", "b=2&items[0][price]=p", "items[0][price]")
	f.Add("a=1", "a=2;b=%zz&[c]=1", "a")
	f.Add("", "a+b=%C3%A9", "a b")
	f.Fuzz(func(t *testing.T, query, body, name string) {
		fromQuery, _ := url.ParseQuery(query)
		fromBody, _ := url.ParseQuery(body)
		merged := slices.Concat(fromQuery[name], fromBody[name])
		for _, variable := range []string{"form", "query"} {
			value, _ := postInput(mediaForm, query, body).ResolveName(variable)
			fields, ok := value.(*lookup)
			if !ok {
				continue
			}
			if got, ok := fields.Get(types.String(name)).(types.String); ok {
				require.LessOrEqual(t, len(merged), 1)
				require.Equal(t, append(merged, "")[0], string(got))
			}
		}
	})
}

// FuzzBodyNames checks that any body gives either an error or a bounded list of names.
func FuzzBodyNames(f *testing.F) {
	f.Add("multipart/form-data; boundary=b", "--b\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--b--\r\n")
	f.Add("", "a=1;[b]=2&\xff")
	f.Fuzz(func(t *testing.T, contentType, body string) {
		if names, err := postInput(contentType, "", body).bodyNames(); err == nil {
			require.LessOrEqual(t, len(names.names), maxFormFields)
		}
	})
}

// FuzzGraphQL checks that no document and no other request in a batch hides a mutation.
func FuzzGraphQL(f *testing.F) {
	f.Add(`query A { a ...F } fragment F on Q { b: c(x: """ " """) ...F } # end`)
	f.Add(`{"query":"{a}","extensions":{}}`)
	f.Add("{a} #\r")
	f.Fuzz(func(t *testing.T, text string) {
		const mutation = "mutation { drop }"
		quoted, err := json.Marshal(text)
		require.NoError(t, err)
		for _, q := range []*Input{
			postInput(mediaGraphQL, "", text+"\n"+mutation),
			postInput("application/json", "", `[{"query":`+string(quoted)+`},{"query":"`+mutation+`"}]`),
			postInput("application/json", "", `[`+text+`,{"query":"`+mutation+`"}]`),
		} {
			if g := q.parsedGraphQL(); g.err == nil {
				require.True(t, g.fields["drop"])
			}
		}
	})
}
