package request_test

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/request"
)

// FuzzReading compares any call with net/url and encoding/json. A certain parameter is the only one of its name, and the
// guard finds every name that they find.
func FuzzReading(f *testing.F) {
	f.Add(formType, "a=1", "b=2&items[0][price]=p", "items[0][price]")
	f.Add(formType, "a=1", "a=2;b=%zz&[c]=1", "a")
	f.Add("", "", "a+b=%C3%A9", "a b")
	f.Add(jsonType, "a=1", ` {"b":[-1.5e+1,{"a":null}],"\u0061":"x\n"}`, "a")
	f.Add(multipartType, "a=1", part(`name="a"`), "a")
	f.Fuzz(func(t *testing.T, contentType, query, body, name string) {
		r := request.Read(post(contentType, query, body))
		fromQuery, _ := url.ParseQuery(query)
		var fromForm url.Values
		var members map[string]json.RawMessage
		switch contentType {
		case formType:
			fromForm, _ = url.ParseQuery(body)
		case jsonType:
			_ = json.Unmarshal([]byte(body), &members)
		}
		merged := slices.Concat(fromQuery[name], fromForm[name])
		for _, v := range []request.Value{r.Query().Get(name), r.Form().Get(name)} {
			if v.Kind() == request.String {
				require.Equal(t, []string{v.Text()}, merged)
			} else if v.Kind() == request.Absent {
				require.Empty(t, merged)
			}
		}
		if v := r.Body().Get(name); v.Kind() == request.String && contentType == jsonType {
			var want string
			require.NoError(t, json.Unmarshal(members[name], &want))
			require.Equal(t, want, v.Text())
			require.Empty(t, merged)
		}
		found, err := r.Sets(name)
		if plain := name != "" && utf8.ValidString(name) && !strings.ContainsRune(name, utf8.RuneError); plain && (len(merged) > 0 || members[name] != nil) {
			require.True(t, found || err != nil)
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
		for _, c := range [][2]string{
			{"application/graphql", text + "\n" + mutation},
			{jsonType, `[{"query":` + string(quoted) + `},{"query":"` + mutation + `"}]`},
			{jsonType, `[` + text + `,{"query":"` + mutation + `"}]`},
		} {
			fields := request.Read(post(c[0], "", c[1])).GraphQL().Fields
			var names []string
			for i := range fields.Len() {
				names = append(names, fields.Index(i).Text())
			}
			require.True(t, fields.Err() != nil || slices.Contains(names, "drop"))
		}
	})
}
