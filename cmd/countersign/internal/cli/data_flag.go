package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/text/lenient"
)

// maxData bounds --data, in bytes.
const maxData = approvals.MaxBody

const formMediaType = "application/x-www-form-urlencoded"

// readData builds a body from the --data flags. Several are joined with &, as curl does.
func readData(values []string, headers []approvals.Header, stdin io.Reader) ([]byte, error) {
	parts := make([][]byte, 0, len(values))
	for _, value := range values {
		part, err := readDataValue(value, stdin)
		if err == nil {
			part, err = asUTF8(part, headers, len(values) > 1)
		}
		if err != nil {
			return nil, fmt.Errorf("--data: %w", err)
		}
		if len(values) > 1 {
			part = bytes.TrimRight(part, "\r\n") // the end of a file's last line is not part of the field
		}
		parts = append(parts, part)
	}
	body := bytes.Join(parts, []byte("&"))
	if len(body) > maxData {
		return nil, fmt.Errorf("--data: the body is larger than %d bytes", maxData)
	}
	return body, nil
}

// readDataValue reads text, @FILE, or standard input for - and @-.
func readDataValue(value string, stdin io.Reader) ([]byte, error) {
	name, isFile := strings.CutPrefix(value, "@")
	switch {
	case name == "-":
		return readBounded("standard input", stdin)
	case !isFile:
		return []byte(value), nil
	}
	f, err := os.Open(name) //nolint:gosec // the user names the file
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	return readBounded(name, f)
}

func readBounded(name string, r io.Reader) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r, maxData+1))
	if err == nil && len(body) > maxData {
		err = fmt.Errorf("%s is larger than %d bytes", name, maxData)
	}
	return body, err
}

// asUTF8 converts JSON and forms that were saved with a byte order mark or as UTF-16. Other bodies may be binary, and
// are left alone, as are those whose Content-Type names another charset.
func asUTF8(raw []byte, headers []approvals.Header, joined bool) ([]byte, error) {
	text, media := lenient.UTF8(raw), callcheck.MediaType(headers)
	switch {
	case namesOtherCharset(headers):
		return raw, nil
	case media == formMediaType, media == "" && joined:
		return text, nil
	case !callcheck.IsJSON(media) && (media != "" || !json.Valid(text) && !bytes.HasPrefix(bytes.TrimSpace(text), []byte(`{"`))):
		return raw, nil
	case !utf8.Valid(text) && json.Valid(text):
		return nil, errors.New("the JSON is not UTF-8; it looks like Latin-1 or Windows-1252. Save it as UTF-8, " +
			"or convert it with: iconv -f WINDOWS-1252 -t UTF-8")
	}
	return text, nil
}

func namesOtherCharset(headers []approvals.Header) bool {
	for _, h := range headers {
		if _, charset, named := strings.Cut(strings.ToLower(h.Value), "charset="); named && h.Name == "Content-Type" {
			return !strings.HasPrefix(strings.Trim(charset, `"`), "utf-8")
		}
	}
	return false
}
