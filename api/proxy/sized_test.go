package proxy_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/proxy"
)

func TestSizedSink(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		method, body, before, after string
		length, announced           int64
		fails                       bool
	}{
		"keeps back the last byte": {method: "GET", body: "abc", length: 3, announced: 3, before: "ab", after: "c"},
		"unknown length":           {method: "GET", body: "abc", length: -1, before: "abc"},
		"HEAD":                     {method: "HEAD", length: 3},
		"shorter than announced":   {method: "GET", body: "ab", length: 3, announced: 3, before: "ab", fails: true},
		"longer than announced":    {method: "GET", body: "abcd", length: 3, announced: 3, fails: true},
	} {
		sink := &proxy.SizedSink{Buffer: proxy.NewBuffer(), Method: tt.method}
		_, _ = io.WriteString(sink.Head(http.StatusOK, nil, tt.length), tt.body) // Finish reports a failure too
		head, body := sink.Buffer.Take()
		require.Equal(t, tt.announced, head.Length, name)
		require.Equal(t, tt.before, string(body), name)
		last, ok := sink.Finish()
		require.Equal(t, tt.fails, !ok, name)
		require.Equal(t, tt.after, string(last), name)
	}
}
