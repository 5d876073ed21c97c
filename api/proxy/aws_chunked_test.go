package proxy_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/proxy"
)

func chunkedHeader() http.Header {
	return http.Header{
		"Content-Encoding": {"gzip,aws-chunked"}, "X-Amz-Decoded-Content-Length": {"5"}, "X-Amz-Trailer": {"x-amz-checksum-crc32"},
	}
}

const signedChunks = "3;chunk-signature=ab\r\nhel\r\n2;chunk-signature=cd\r\nlo\r\n0;chunk-signature=ef\r\n" +
	"x-amz-checksum-crc32:NhCmhg==\r\nx-amz-trailer-signature:01\r\n\r\n"

func TestDecodeAWSChunkedKeepsTheObjectAndItsChecksum(t *testing.T) {
	t.Parallel()
	h := chunkedHeader()
	body, err := proxy.DecodeAWSChunked(h, []byte(signedChunks))
	require.NoError(t, err)
	require.Equal(t, "hello", string(body))
	require.Equal(t, http.Header{"Content-Encoding": {"gzip"}, "X-Amz-Checksum-Crc32": {"NhCmhg=="}}, h)
}

func TestDecodeAWSChunkedRefusesABrokenBody(t *testing.T) {
	t.Parallel()
	const checksum = "x-amz-checksum-crc32:NhCmhg==\r\n"
	for name, body := range map[string]string{
		"cut off":        "5\r\nhel",
		"no last chunk":  "5\r\nhello\r\n",
		"wrong size":     "4\r\nhello\r\n0\r\n" + checksum,
		"wrong length":   "4\r\nhell\r\n0\r\n" + checksum,
		"no checksum":    "5\r\nhello\r\n0\r\n\r\n",
		"another header": "5\r\nhello\r\n0\r\n" + checksum + "x-amz-acl:public-read\r\n",
	} {
		_, err := proxy.DecodeAWSChunked(chunkedHeader(), []byte(body))
		require.Error(t, err, name)
	}
}

func FuzzDecodeAWSChunked(f *testing.F) {
	f.Add([]byte(signedChunks))
	f.Fuzz(func(t *testing.T, body []byte) {
		h := chunkedHeader()
		if decoded, err := proxy.DecodeAWSChunked(h, body); err == nil {
			require.Len(t, decoded, 5)
			require.Len(t, h, 2, "the trailer adds only the checksum")
		}
	})
}
