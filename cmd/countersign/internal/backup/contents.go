package backup

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Contents describes a backup.
type Contents struct {
	Schema int
	// Tickets counts the tickets, and Events the entries of the audit log.
	Tickets, Events int64
	// KeyTests are the test values of the encryption keys, which only the right keyset decrypts.
	KeyTests [][]byte
	// Checkpoint is the audit log's last checkpoint, or "". Continuations are the log's other signed notes.
	Checkpoint    string
	Continuations []string
	// NeedsTools is the oldest major version of pg_restore that reads the file.
	NeedsTools int
	// encoding is that of the source database.
	encoding string
	// running means that a process of the service was running, or had crashed shortly before.
	running bool
	// roles own an object or have a privilege. Their names are quoted for SQL.
	roles []string
}

// read has pg_restore decode every row of a backup. That finds a truncated or damaged file.
func (t tools) read(ctx context.Context, file *os.File) (Contents, error) {
	script, err := t.script(ctx, file)
	if err != nil {
		return Contents{}, err
	}
	defer script.Close() //nolint:errcheck // ends pg_restore if the scan has failed
	c, err := scan(script)
	c.NeedsTools = toolsFor(file)
	if err == nil {
		c.encoding, err = t.encoding(ctx, file)
	}
	return c, err
}

// script returns a backup as SQL. Reading it fails if pg_restore does. The target server may lack the source's tablespaces.
func (t tools) script(ctx context.Context, file *os.File) (io.ReadCloser, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	script, w := io.Pipe()
	go func() { _ = w.CloseWithError(t.run(ctx, nil, file, w, "pg_restore", "--file=-", "--no-tablespaces")) }()
	return script, nil
}

// toolsFor returns the oldest major version of pg_restore that reads an archive, by the format's version in its header.
// For a format that is newer than this program, that is only a lower bound.
func toolsFor(file io.ReaderAt) int {
	const oldestSupported = 14
	var header [7]byte
	if _, err := file.ReadAt(header[:], 0); err != nil || string(header[:6]) != "PGDMP\x01" {
		return oldestSupported
	}
	switch minor := header[6]; {
	case minor <= 14:
		return oldestSupported
	case minor == 15:
		return 16
	case minor == 16:
		return 17
	}
	return 19
}

var roleStatement = regexp.MustCompile(`^(?:ALTER .* OWNER TO|GRANT .* TO|ALTER DEFAULT PRIVILEGES .* TO|REVOKE .* FROM) ("(?:[^"]|"")+"|[a-z_][a-z0-9_$]*)(?: WITH GRANT OPTION)?;$`)

// scan reads the SQL script of a backup.
func scan(script io.Reader) (c Contents, err error) {
	rows := map[string]int64{}
	table := "" // set within a table's rows
	var current entry
	var checkpointSize int64
	for r := bufio.NewReaderSize(script, 64<<10); ; {
		line, long, err := r.ReadLine()
		for cut := long; cut && err == nil; line = nil { // no statement of interest is this long
			_, cut, err = r.ReadLine()
		}
		if errors.Is(err, io.EOF) {
			break
		}
		switch {
		case err != nil:
			return c, err
		case table != "" && string(line) == `\.`:
			table = ""
		case table == "public.schema_migrations":
			if version, clean := bytes.CutSuffix(line, []byte("\tf")); clean {
				c.Schema, _ = strconv.Atoi(string(version))
			}
		case table == "public.encryption_keys":
			sealed, err := parseBytea(column(line, 1))
			if err != nil {
				return c, fmt.Errorf("the test value of an encryption key cannot be read: %w", err)
			}
			if len(sealed) > 0 {
				c.KeyTests = append(c.KeyTests, sealed)
			}
		case table == "public.audit_checkpoints":
			if size, _ := strconv.ParseInt(column(line, 0), 10, 64); size > checkpointSize {
				checkpointSize, c.Checkpoint = size, column(line, 3)
			}
		case table == "public.audit_continuations":
			c.Continuations = append(c.Continuations, column(line, 1))
		case table != "":
			rows[table]++
		default:
			if next, ok := parseEntry(string(line)); ok {
				current = next
			} else if m := copyStatement.FindSubmatch(line); m != nil {
				table = string(m[1])
			} else if !current.skipped() {
				c.addRole(string(line))
			}
		}
	}
	if c.Schema == 0 || !slices.Contains(c.roles, ownerRole) {
		return c, errors.New("it is not a complete dump of a migrated Countersign database, with owners and privileges")
	}
	c.Tickets, c.Events, c.running = rows["public.tickets"], rows["public.audit_leaves"], rows["public.processes"] > 0
	return c, nil
}

// addRole records the role that a statement gives an object or a privilege to.
func (c *Contents) addRole(statement string) {
	if m := roleStatement.FindStringSubmatch(statement); m != nil && !slices.Contains(c.roles, m[1]) && !strings.HasPrefix(m[1], "pg_") {
		c.roles = append(c.roles, m[1])
	}
}

// parseBytea reads both formats that the server's bytea_output selects. It returns nothing for a null.
func parseBytea(text string) (out []byte, err error) {
	if text == `\N` {
		return nil, nil
	}
	if digits, ok := strings.CutPrefix(text, `\x`); ok {
		return hex.DecodeString(digits)
	}
	for text != "" { // its escapes are Go's: three octal digits, or a second backslash
		var b rune
		if b, _, text, err = strconv.UnquoteChar(text, 0); err != nil {
			return nil, err
		}
		out = append(out, byte(b)) //nolint:gosec // the text is ASCII
	}
	return out, nil
}

// countSQL selects Tickets and Events from a database.
const countSQL = `SELECT (SELECT count(*) FROM public.tickets), (SELECT count(*) FROM public.audit_leaves)`
