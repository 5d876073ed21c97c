package yamlfile

import (
	"strings"

	"countersign/internal/text/lenient"
)

// ByteOrderMark is U+FEFF.
const ByteOrderMark = "\ufeff"

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// PlainText returns a file as the parser reads it: UTF-8 with LF line ends and no byte order mark.
// Concatenated files have a mark at the start of later lines too.
func PlainText(content []byte) string {
	text := lineEnds.Replace(string(lenient.UTF8(content)))
	return strings.ReplaceAll(text, "\n"+ByteOrderMark, "\n")
}

// SecretText removes what editors and shells add around a secret: a byte order mark and final line ends.
func SecretText(text string) string {
	return strings.TrimRight(strings.TrimPrefix(text, ByteOrderMark), "\r\n")
}
