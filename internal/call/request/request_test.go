package request_test

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"io"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/request"
)

const (
	formType      = "application/x-www-form-urlencoded"
	jsonType      = "application/json"
	multipartType = "multipart/form-data; boundary=b"
)

// post returns a POST. An empty contentType leaves the header out.
func post(contentType, query, body string) approvals.Call {
	call := approvals.Call{Method: "POST", Query: query, Body: []byte(body)}
	if contentType != "" {
		call.Headers = []approvals.Header{{Name: "Content-Type", Value: contentType}}
	}
	return call
}

func labelled(coding string, call approvals.Call) approvals.Call {
	call.Headers = append(call.Headers, approvals.Header{Name: "Content-Encoding", Value: coding})
	return call
}

func compressed(coding string, call approvals.Call) approvals.Call {
	var out bytes.Buffer
	var w io.WriteCloser
	switch coding {
	case "gzip":
		w, _ = gzip.NewWriterLevel(&out, gzip.BestSpeed)
	case "deflate":
		w, _ = zlib.NewWriterLevel(&out, zlib.BestSpeed)
	case "raw deflate":
		w, _ = flate.NewWriter(&out, flate.BestSpeed)
	case "br":
		w = brotli.NewWriterLevel(&out, 2)
	default:
		w, _ = zstd.NewWriter(&out)
	}
	_, _ = w.Write(call.Body)
	_ = w.Close()
	call.Body = out.Bytes()
	return labelled(strings.TrimPrefix(coding, "raw "), call)
}

func utf16LE(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = append(out, byte(unit&0xff), byte(unit>>8))
	}
	return string(out)
}

func part(disposition string) string {
	return "--b\r\nContent-Disposition: form-data; " + disposition + "\r\n\r\nDELETE\r\n--b--\r\n"
}

func TestSetsFindsWhatLenientServersFind(t *testing.T) {
	t.Parallel()
	form := post(formType, "", "a=1&_method=DELETE")
	for name, call := range map[string]approvals.Call{
		"gzip":                 compressed("gzip", form),
		"deflate":              compressed("deflate", form),
		"raw deflate":          compressed("raw deflate", form),
		"Brotli":               compressed("br", form),
		"zstd":                 compressed("zstd", form),
		"only labelled":        labelled("gzip", form),
		"gzip JSON":            compressed("gzip", post(jsonType, "", `{"_method":"DELETE"}`)),
		"a list":               post(formType, "", "_method[]=DELETE"),
		"a list in the query":  post("", "_method%5B0%5D=DELETE", ""),
		"in brackets":          post(formType, "", "[_method]=DELETE"),
		"a broken escape":      post(formType, "", "%5Fmethod[%zz]=DELETE"),
		"a form after a BOM":   post(formType, "", "\ufeff_method=DELETE"),
		"JSON after a BOM":     post(jsonType, "", "\ufeff"+`{"_method":"DELETE"}`),
		"UTF-16":               post(jsonType+"; charset=utf-16le", "", utf16LE(`{"a":"Ģ","_method":"DELETE"}`)),
		"NaN":                  post(jsonType, "", `{"a":NaN,"_method":"DELETE"}`),
		"a comment":            post(jsonType, "", `{/*"*/"_method"/**/:"DELETE"}`),
		"single quotes":        post(jsonType, "", `{'a':'"',_method:'DELETE'}`),
		"an escape":            post(jsonType, "", `{"\u005fmethod":"DELETE"}`),
		"JSON of another type": post("text/plain", "", `{"_method":"DELETE"}`),
		"after 2 MiB":          post(jsonType, "", `{"a":"`+strings.Repeat("x", 2<<20)+`","_method":"DELETE"}`),
		"a part":               post(multipartType, "", part(`name="_method[]"`)),
		"a part, escaped":      post(multipartType, "", part(`name="\_method"`)),
		"a part, continued":    post(multipartType, "", part(`name*0=_met; name*1=hod`)),
		"a part's Content-ID":  post(multipartType, "", "--b\r\nContent-ID: _method\r\n\r\nDELETE\r\n--b--\r\n"),
	} {
		found, err := request.Read(call).Sets("_method")
		assert.NoError(t, err, name)
		assert.True(t, found, name)
	}
}

func TestSetsPassesOrdinaryCalls(t *testing.T) {
	t.Parallel()
	large := `{"logs":"` + strings.Repeat("a line of a log ", 200_000) + `"}`
	for name, call := range map[string]approvals.Call{
		"similar names":        post(formType, "method=x", "payment_method=card&a[_method]=1&b=_method"),
		"deeper in JSON":       post(jsonType, "", `{"a":{"_method":1},"b":"_method","c":"\",\"_method\":"}`),
		"a compressed upload":  compressed("gzip", post(jsonType, "", large)),
		"a compressed form":    compressed("zstd", post(formType, "", "a=1")),
		"an unknown coding":    labelled("snappy", post("application/x-protobuf", "", "\xff\x06\x00\x00sNaPpY")),
		"a charset as coding":  labelled("UTF-8", post(jsonType, "", "{}")),
		"a Latin-1 form":       post(formType+"; charset=ISO-8859-1", "", "name=M%FCller"),
		"a file as a form":     post(formType, "", strings.Repeat("QUJD", 100_000)),
		"invalid JSON":         post(jsonType, "", `{"a":`),
		"a binary body":        post("", "", "\x00\x00\xff\xfe&\x01"),
		"the name of the file": post(multipartType, "", part(`name="file"; filename="_method"`)),
	} {
		found, err := request.Read(call).Sets("_method")
		assert.NoError(t, err, name)
		assert.False(t, found, name)
	}
}

func TestSetsFailsForParametersThatItCannotRead(t *testing.T) {
	t.Parallel()
	cutOff := compressed("gzip", post(formType, "", "a=1"))
	cutOff.Body = cutOff.Body[:len(cutOff.Body)-4]
	for want, call := range map[string]approvals.Call{
		"cannot be decoded":        labelled("compress", post(formType, "", "\x1f\x9d")),
		"Encoding cannot be":       cutOff,
		"Content-Encoding cannot":  compressed("gzip", compressed("gzip", post(jsonType, "", "{}"))),
		"too large once":           compressed("zstd", post(formType, "", "a="+strings.Repeat("0", 8<<20))),
		"a name that is too long":  compressed("gzip", post(formType, "", strings.Repeat("+", 100_000)+"_method=DELETE")),
		"charset is not supported": post(jsonType+"; charset=utf-7", "", `{"+AF8-method":"DELETE"}`),
	} {
		_, err := request.Read(call).Sets("_method")
		assert.ErrorContains(t, err, want)
	}
}

func TestANameInTheQueryAndTheBodyIsAmbiguous(t *testing.T) {
	t.Parallel()
	r := request.Read(post(jsonType, "amount=900000&Cus_tomer[id]=c2&address.city=Graz&page=2", `{"amount":5,"customer":{"id":"c1"},"address":{},"note":"x"}`))
	for _, name := range []string{"amount", "customer", "address"} {
		assert.ErrorIs(t, r.Body().At(name, "id").Err(), request.ErrRepeated, name)
	}
	assert.ErrorIs(t, r.Query().Get("amount").Err(), request.ErrRepeated)
	assert.ErrorIs(t, r.Param("amount").Err(), request.ErrRepeated)
	assert.ErrorIs(t, r.Body().Get("page").Err(), request.ErrInQuery)
	assert.ErrorIs(t, r.Query().Get("note").Err(), request.ErrInBody)
	assert.Equal(t, []string{"x", "2", "5"}, []string{r.Param("note").Text(), r.Param("page").Text(), r.BodyAlone().Get("amount").Text()})
	assert.Equal(t, request.Absent, r.Param("other").Kind())
	assert.Equal(t, 3, r.SharedNames())

	assert.ErrorIs(t, request.Read(post("", "amount=1", "")).Body().Get("amount").Err(), request.ErrInQuery)
	assert.ErrorIs(t, request.Read(post(jsonType, "_json[]=1", "[2]")).Body().Err(), request.ErrInQuery)
	assert.ErrorIs(t, r.Redacted(post(jsonType, "amount=900000", `"[redacted]"`)).Query().Get("amount").Err(), request.ErrRepeated)
	zipped := request.Read(compressed("gzip", post(jsonType, "amount=1&page=2", `{"amount":5}`))).Query()
	assert.ErrorIs(t, zipped.Get("amount").Err(), request.ErrRepeated)
	assert.Equal(t, "2", zipped.Get("page").Text())
}

func TestParametersThatSomeServersDropAreAmbiguous(t *testing.T) {
	t.Parallel()
	for _, query := range []string{strings.Repeat("x&", 1000) + "dry=1", "dry=1]=", "[dry]=1", "%EF%BB%BF[dry]=1", "dry=1;x"} {
		assert.Equal(t, request.Ambiguous, request.Read(post("", query, "")).Query().Get("dry").Kind(), query)
	}
	assert.Equal(t, "1", request.Read(post("", strings.Repeat("x&", 999)+"dry=1", "")).Query().Get("dry").Text())
}

func TestMediaTypesThatAreJSON(t *testing.T) {
	t.Parallel()
	for _, media := range []string{"application/x-amz-json-1.0", "application/x-amz-json-1.1", "application/apply-patch+yaml"} {
		assert.Equal(t, "orders", request.Read(post(media, "", `{"TableName":"orders"}`)).Param("TableName").Text(), media)
	}
	assert.ErrorContains(t, request.Read(post("application/apply-patch+yaml", "", "kind: Secret")).Body().Err(), "not strict JSON")
}

func TestGraphQLRefusesUnknownURLParameters(t *testing.T) {
	t.Parallel()
	const body = `{"query":"{a}"}`
	assert.Equal(t, "query", request.Read(post(jsonType, "variables=%7B%7D", body)).GraphQL().Operation.Text())
	for _, query := range []string{"_json[][query]=mutation%7Bdrop%7D", "x=1", "variables=1;x"} {
		assert.Equal(t, request.Ambiguous, request.Read(post(jsonType, query, body)).GraphQL().Operation.Kind(), query)
	}
}

func TestJSONScalars(t *testing.T) {
	t.Parallel()
	parse := func(text string) request.Value { return request.ParseJSON([]byte(text)) }
	assert.Equal(t, int64(19), parse(`19`).Int())
	assert.InDelta(t, 10.0, parse(`1e1`).Float(), 0)
	assert.Equal(t, request.Float, parse(`0e1`).Kind())
	assert.Equal(t, "a\"\uffff😀b", parse(`"a\"\uffff\ud83d\ude00b"`).Text())
	assert.True(t, parse(`-19.990e2`).Exact())
	assert.False(t, parse(`500.00000000000000001`).Exact())
	for _, text := range []string{`1e999`, `1e-999`, `9223372036854775808`} {
		assert.ErrorIs(t, parse(text).Err(), request.ErrNumberRange, text)
	}
	for _, text := range []string{`"\ud83d"`, `"\ud83dde00"`, `"\ud83d\u0041"`, `"\udc00\ud800"`, `{"\ud83d":1}`} {
		assert.ErrorIs(t, parse(text).Err(), request.ErrSurrogate, text)
	}
	nested := strings.Repeat("[", 499) + strings.Repeat("]", 499)
	require.NoError(t, parse("["+nested+","+nested+"]").Err())
	for _, text := range []string{"[[" + nested + "]]", "", `"\x0041"`, `"\u`, "\"\x1f\"", "\"\xff\"", "1 2", "[1,]", "{}x"} {
		assert.ErrorContains(t, parse(text).Err(), "not strict JSON", text)
	}
}

func TestE2EABodyBeyondTheLimitIsNotScanned(t *testing.T) {
	t.Parallel()
	late := strings.Repeat(" ", 2<<20) + `{"_method":"DELETE"}`
	found, err := request.Read(compressed("gzip", post(jsonType, "", late))).Sets("_method")
	require.NoError(t, err)
	assert.True(t, found)

	padding := strings.Repeat(" ", 32<<20)
	found, err = request.Read(compressed("gzip", post(jsonType, "", late+padding))).Sets("_method")
	assert.ErrorContains(t, err, "too large once decompressed")
	assert.False(t, found, "the scan stops before the override")

	_, err = request.Read(compressed("gzip", post(jsonType, "", "["+padding+"]"))).Sets("_method")
	assert.NoError(t, err, "a list has no names, so it is not read")
}

func TestParamReadsEveryTypeOfJSON(t *testing.T) {
	t.Parallel()
	for _, contentType := range []string{"application/x-amz-json-1.0", "application/x-amz-json-1.1", jsonType + ";charset=utf8"} {
		assert.Equal(t, "orders", request.Read(post(contentType, "", `{"TableName":"orders"}`)).Param("TableName").Text(), contentType)
	}
}
