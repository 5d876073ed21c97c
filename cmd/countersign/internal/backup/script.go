package backup

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
)

// entry is one object of a backup, as the comment above its SQL describes it. The script's opening settings have the zero
// entry.
type entry struct{ name, kind, schema, owner string }

var (
	entryComment  = regexp.MustCompile(`^-- (?:Data for )?Name: (.*); Type: ([A-Z ]+); Schema: (.*); Owner: (.*)$`)
	copyStatement = regexp.MustCompile(`^COPY (\S+) .*FROM stdin;$`)
)

// parseEntry reads the comment that starts an entry.
func parseEntry(line string) (entry, bool) {
	m := entryComment.FindStringSubmatch(line)
	if m == nil {
		return entry{}, false
	}
	return entry{name: m[1], kind: m[2], schema: m[3], owner: m[4]}, true
}

func isOurSchema(name string) bool { return name == "public" || name == "audit" }

// skipped reports whether a restore leaves the entry out. Our schemas exist already, and the schema version is written
// last. Privileges on Postgres's own objects are the provider's business on each server.
func (e entry) skipped() bool {
	system := []string{"pg_catalog", "information_schema"}
	switch e.kind {
	case "SCHEMA":
		return isOurSchema(e.name)
	case "COMMENT":
		return e.name == "SCHEMA public"
	case "TABLE DATA":
		return e.schema == "public" && e.name == "schema_migrations"
	case "ACL":
		return slices.Contains(system, e.schema) || slices.Contains(system, strings.TrimPrefix(e.name, "SCHEMA "))
	}
	return false
}

// foreign reports whether someone else has added the entry to the database, such as a provider's extension. Countersign
// works without it.
func (e entry) foreign() bool {
	if e == (entry{}) || strings.HasPrefix(e.owner, "countersign_") {
		return false
	}
	return !isOurSchema(e.schema) || e.kind == "ACL" || e.kind == "DEFAULT ACL" || e.kind == "COMMENT"
}

// copyRows reads the rows that follow a COPY statement, up to their end marker.
type copyRows struct {
	script  *bufio.Reader
	unread  []byte
	midLine bool
	done    bool
}

// Read implements io.Reader.
func (r *copyRows) Read(p []byte) (n int, err error) {
	for n < len(p) && !r.done {
		if len(r.unread) == 0 {
			part, err := r.script.ReadSlice('\n')
			if errors.Is(err, io.EOF) {
				return n, io.ErrUnexpectedEOF
			}
			if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
				return n, err
			}
			if !r.midLine && bytes.Equal(part, []byte("\\.\n")) {
				r.done = true
				break
			}
			r.unread, r.midLine = part, err != nil
		}
		copied := copy(p[n:], r.unread)
		n, r.unread = n+copied, r.unread[copied:]
	}
	if r.done && n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

// unescapeColumn undoes the escapes that COPY writes in the columns that scan reads.
var unescapeColumn = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\r`, "\r", `\t`, "\t")

// column returns a column of a row in COPY's text format, or "".
func column(row []byte, i int) string {
	columns := strings.Split(string(row), "\t")
	if i >= len(columns) {
		return ""
	}
	return unescapeColumn.Replace(columns[i])
}
