package egress

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
)

const (
	maxCodings    = 4
	maxZstdWindow = 8 << 20 // RFC 9659
	// sniffLength is how many bytes of text show that a body is not compressed.
	sniffLength = 64
	// decodeTimeout bounds DecodedBody, because nested encodings can keep a decoder busy without any output.
	decodeTimeout = 10 * time.Second
)

var errUndecodable = errors.New("the body does not match its Content-Encoding")

type decoder func(*bufio.Reader) (io.Reader, error)

var decoders = map[string]decoder{
	"gzip": newGzipReader, "x-gzip": newGzipReader, "deflate": newDeflateReader,
	"br": func(r *bufio.Reader) (io.Reader, error) { return brotli.NewReader(r), nil },
	"zstd": func(r *bufio.Reader) (io.Reader, error) {
		// With a concurrency of one the decoder starts no goroutine, so it need not be closed.
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
	},
}

// unsupportedCodings are real encodings without a decoder here. Any other unknown value, such as UTF-8, is a server's
// mistake and says nothing about the body.
var unsupportedCodings = []string{
	"aes128gcm", "aesgcm", "bzip2", "compress", "dcb", "dcz", "exi", "lz4", "lzma", "pack200-gzip", "sdch", "snappy",
	"x-bzip2", "x-compress", "x-snappy-framed", "xz",
}

// encodedBodyHeaders describe the encoded bytes, and are wrong for the decoded body.
var encodedBodyHeaders = []string{"Content-Digest", "Content-Md5", "Digest", "Repr-Digest"}

// decodeBody makes resp.Body return the decoded body, so that it can be searched for credentials, and adjusts the
// headers. It reads nothing; the caller bounds what is read. It returns false if the body cannot be decoded.
func decodeBody(ctx context.Context, resp *http.Response) bool {
	if resp.Request.Method == http.MethodHead || resp.StatusCode == http.StatusNoContent || resp.StatusCode == http.StatusNotModified {
		return true
	}
	stack, supported := decodersOf(contentEncoding(resp.Header))
	compressedRange := len(stack) > 0 && resp.StatusCode == http.StatusPartialContent
	if !supported || compressedRange {
		return false
	}
	resp.Header.Del("Content-Encoding")
	if len(stack) == 0 {
		return true
	}
	for _, name := range encodedBodyHeaders {
		resp.Header.Del(name)
	}
	resp.ContentLength = -1
	resp.Body = struct {
		io.Reader
		io.Closer
	}{decoding(ctx, resp.Body, stack), resp.Body}
	return true
}

// DecodedBody returns Body without its Content-Encoding. complete is false if the body is truncated, cannot be decoded,
// or decodes to more than limit bytes. body is then the start that could be decoded. A limit of zero means 1 MiB. Use the
// result to check the response, and never store it or pass it on: it was not searched for credentials.
func (o Outcome) DecodedBody(ctx context.Context, limit int64) (body []byte, complete bool) {
	stack, supported := decodersOf(o.encoding)
	switch {
	case !supported:
		return nil, false
	case len(stack) == 0:
		return o.Body, !o.Truncated
	}
	ctx, cancel := context.WithTimeout(ctx, decodeTimeout)
	defer cancel()
	limit = cmp.Or(limit, defaultMaxResponse)
	body, err := io.ReadAll(io.LimitReader(decoding(ctx, bytes.NewReader(o.Body), stack), limit+1))
	if err != nil || int64(len(body)) > limit {
		return body[:min(int64(len(body)), limit)], false
	}
	return body, !o.Truncated
}

// decoding returns a reader that undoes a stack of encodings.
func decoding(ctx context.Context, body io.Reader, stack []decoder) io.Reader {
	for _, open := range slices.Backward(stack) {
		body = &decodingReader{source: &sourceReader{ctx: ctx, r: body}, open: open}
	}
	return body
}

func contentEncoding(header http.Header) string {
	return strings.Join(header.Values("Content-Encoding"), ",")
}

// decodersOf returns the decoders for Content-Encoding, in the order in which the encodings were applied.
func decodersOf(encoding string) (stack []decoder, supported bool) {
	for coding := range strings.SplitSeq(encoding, ",") {
		coding, _, _ = strings.Cut(coding, ";")
		coding = strings.ToLower(strings.Trim(coding, " \t\""))
		if slices.Contains(unsupportedCodings, coding) {
			return nil, false
		}
		if open, known := decoders[coding]; known {
			stack = append(stack, open)
		}
	}
	return stack, len(stack) <= maxCodings
}

// sourceReader feeds a decoder. It stops at the deadline, because nested encodings can keep a decoder busy without a
// read from the network. It remembers a read error, to tell that from an error of the decoder.
type sourceReader struct {
	ctx context.Context //nolint:containedctx // Read takes none
	r   io.Reader
	err error
}

func (s *sourceReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		s.err = s.ctx.Err()
	}
	if s.err == nil {
		n, s.err = s.r.Read(p)
	}
	return n, s.err
}

// decodingReader undoes one encoding. It passes plain text through, because some servers and proxies label a body as
// compressed when it is not.
type decodingReader struct {
	source  *sourceReader
	open    decoder
	decoded io.Reader
}

func (d *decodingReader) Read(p []byte) (int, error) {
	if d.decoded == nil {
		in := bufio.NewReader(d.source)
		d.decoded = in
		if !startsWithText(in) {
			decoded, err := d.open(in)
			if err != nil {
				return 0, d.classify(err)
			}
			d.decoded = decoded
		}
	}
	n, err := d.decoded.Read(p)
	if err == nil || errors.Is(err, io.EOF) {
		return n, err
	}
	return n, d.classify(err)
}

func (d *decodingReader) classify(err error) error {
	if d.source.err != nil && !errors.Is(d.source.err, io.EOF) {
		return d.source.err
	}
	return fmt.Errorf("%w: %s", errUndecodable, err.Error()) // not wrapped: an EOF here is not the end of the body
}

// startsWithText reports whether the input is empty or starts with UTF-8 text. It waits for no byte after the first one
// that is not text, so it does not delay a compressed stream.
func startsWithText(in *bufio.Reader) bool {
	for checked, n := 0, 1; checked < sniffLength; n++ {
		head, err := in.Peek(n)
		if err != nil {
			return len(head) != 1 // one printable byte can be an empty Brotli stream
		}
		if !utf8.FullRune(head[checked:]) {
			continue
		}
		r, size := utf8.DecodeRune(head[checked:])
		notUTF8 := r == utf8.RuneError && size == 1
		isControl := r < ' ' && r != '\t' && r != '\r' && r != '\n'
		if notUTF8 || isControl {
			return false
		}
		checked += size
	}
	return true
}

// newDeflateReader reads the zlib format, which the standard demands, or the raw format, which some servers send.
func newDeflateReader(in *bufio.Reader) (io.Reader, error) {
	if head, err := in.Peek(2); err == nil && head[0]&0x8f == 8 && (int(head[0])<<8|int(head[1]))%31 == 0 { // RFC 1950
		return zlib.NewReader(in)
	}
	return flate.NewReader(in), nil
}

// gzipReader reads every member of a gzip stream. Like browsers, it ignores padding after the last one.
type gzipReader struct {
	in     *bufio.Reader
	member *gzip.Reader
}

func newGzipReader(in *bufio.Reader) (io.Reader, error) {
	member, err := gzip.NewReader(in)
	if err != nil {
		return nil, err
	}
	member.Multistream(false)
	return gzipReader{in: in, member: member}, nil
}

func (g gzipReader) Read(p []byte) (int, error) {
	for {
		n, err := g.member.Read(p)
		if !errors.Is(err, io.EOF) {
			return n, err
		}
		if n > 0 {
			return n, nil
		}
		next, err := g.in.Peek(2)
		if err != nil {
			return 0, err
		}
		if !bytes.Equal(next, []byte{0x1f, 0x8b}) {
			return 0, io.EOF
		}
		if err := g.member.Reset(g.in); err != nil {
			return 0, err
		}
		g.member.Multistream(false)
	}
}
