package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadData(t *testing.T) {
	t.Parallel()
	const dir = "@testdata/data/"
	for name, c := range map[string]struct {
		data        []string
		contentType string
		stdin, want string
	}{
		"byte order mark":        {data: []string{dir + "body-bom.json"}, want: "{\"amount\": 4200}\r\n"},
		"UTF-16":                 {data: []string{dir + "body-utf16.json"}, want: "{\"amount\": 4200}\r\n"},
		"UTF-16 typed as JSON":   {data: []string{"-"}, contentType: "application/json", stdin: "\xff\xfe[\x00]\x00", want: "[]"},
		"repeated":               {data: []string{"a=1", "b=2,3"}, want: "a=1&b=2,3"},
		"repeated with a file":   {data: []string{"@-", "b=2"}, stdin: "\ufeffa=1\r\n", want: "a=1&b=2"},
		"form with a mark":       {data: []string{"-"}, contentType: formMediaType, stdin: "\ufeffa=1", want: "a=1"},
		"binary is unchanged":    {data: []string{"-"}, stdin: "\xff\xfe\x90\x00", want: "\xff\xfe\x90\x00"},
		"CSV keeps its mark":     {data: []string{"-"}, contentType: "text/csv", stdin: "\ufeffa,b", want: "\ufeffa,b"},
		"named charset is meant": {data: []string{"-"}, contentType: "application/json; charset=ISO-8859-1", stdin: "\"\xf6\"", want: "\"\xf6\""},
	} {
		var flags []string
		if c.contentType != "" {
			flags = []string{"content-type:" + c.contentType}
		}
		headers, err := headerFields(flags)
		require.NoError(t, err, name)
		got, err := readData(c.data, headers, strings.NewReader(c.stdin))
		require.NoError(t, err, name)
		require.Equal(t, c.want, string(got), name)
	}
}

func TestLatin1DataIsAUsageErrorThatNamesTheEncoding(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"submit", "policy explain --caller ci --config " + policyConfig} {
		r := command(t, nil, strings.Fields(args+" --data @testdata/data/body-latin1.json billing POST /refunds")...)
		require.Equal(t, 2, r.code, r.stderr)
		require.Contains(t, r.stderr.String(), "Latin-1")
	}
}

func TestE2ESubmitSendsDataAsTheCleanFormWould(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	sent := func(flags string) string {
		r := o.run(t, "bot", strings.Fields("submit billing GET /x --wait "+flags)...)
		require.Equal(t, 0, r.code, r.stderr)
		got, _ := document(t, r.stdout.String())["got"].(string)
		return got
	}
	for _, file := range []string{"reference-body.json", "body-bom.json", "body-utf16.json"} {
		require.Equal(t, `{"amount": 4200}`, sent("-d @testdata/data/"+file), file)
	}
	require.Equal(t, "a=1&b=2,3", sent("-d a=1 -d b=2,3"))
}
