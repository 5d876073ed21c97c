package display_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"countersign/approvals"
	"countersign/internal/call/display"
)

func typed(contentType, body string, more ...approvals.Header) approvals.Call {
	if contentType != "" {
		more = append(more, approvals.Header{Name: "Content-Type", Value: contentType})
	}
	return approvals.Call{Method: "POST", Headers: more, Body: []byte(body)}
}

var gzipped = approvals.Header{Name: "Content-Encoding", Value: "gzip"}

func TestBinaryRuns(t *testing.T) {
	t.Parallel()
	const png = "\x89PNG\r\n\x1a\n\x00\x00"
	const file = "--b\r\nContent-Disposition: form-data; name=f; filename=a.png\r\n\r\n"
	const field = "--b\r\nContent-Disposition: form-data; name=amount\r\n\r\n9\xff\r\n"
	padded := `{"amount":900000,"note":"` + strings.Repeat("x", 300) + "\xff" + `"}`
	for name, c := range map[string]struct {
		call approvals.Call
		want string
	}{
		"an image":             {typed("image/png", png), "<binary>"},
		"an untyped upload":    {typed("", strings.Repeat(png, 100)), "<binary>"},
		"compressed JSON":      {typed("application/json", "\x1f\x8b\x08", gzipped), "<binary>"},
		"a file among fields":  {typed("multipart/form-data; boundary=b", field+file+png+"\r\n"+field+"--b--"), field + file + "<binary>\r\n" + field + "--b--"},
		"text as an image":     {typed("image/png", "text"), ""},
		"a form with padding":  {typed("application/x-www-form-urlencoded", "amount=9&x="+strings.Repeat("\xff", 1000)), ""},
		"JSON as another type": {typed("application/octet-stream", padded), ""},
		"untyped JSON":         {typed("", padded), ""},
	} {
		got := ""
		for _, run := range display.BinaryRuns(c.call) {
			if run.Binary {
				run.Bytes = []byte("<binary>")
			}
			got += string(run.Bytes)
		}
		assert.Equal(t, c.want, got, name)
	}
}

func TestRedactionOfForms(t *testing.T) {
	t.Parallel()
	const form = "application/x-www-form-urlencoded"
	r := display.NewRedaction([]string{"body.card"})
	got, complete := r.Call(typed(form+"; charset=ISO-8859-1", "a=1&card[number]=4242&[card]=4242"))
	assert.True(t, complete)
	assert.Equal(t, `a=1&card[number]="[redacted]"&[card]="[redacted]"`, string(got.Body))
	for _, call := range []approvals.Call{typed(form, "\x1f\x8b4242", gzipped), typed(form, strings.Repeat("card=&", 100_000))} {
		got, complete = r.Call(call)
		assert.False(t, complete)
		assert.Equal(t, `"[redacted]"`, string(got.Body))
	}
}

func TestGitPushShowsItsRefs(t *testing.T) {
	t.Parallel()
	const commands, pack = "001cold new refs/heads/PACK\x000000", "PACK\x00\x00\x00\x02"
	call := approvals.Call{Headers: []approvals.Header{{Name: "Content-Type", Value: "application/x-git-receive-pack-request"}}, Body: []byte(commands + pack)}
	assert.Equal(t, []display.Run{{Bytes: []byte(commands)}, {Bytes: []byte(pack), Binary: true}}, display.BinaryRuns(call))
	call.Body = []byte(commands)
	assert.Nil(t, display.BinaryRuns(call), "a deletion has no pack")
}
