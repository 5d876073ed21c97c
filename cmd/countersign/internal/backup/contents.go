package backup

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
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
	// running means that a process of the service was running, or had crashed shortly before.
	running bool
	// roles own an object or have a privilege. Their names are quoted for SQL.
	roles []string
}

// read has pg_restore decode every row of a backup. That finds a truncated or damaged file.
func (t tools) read(ctx context.Context, file *os.File) (Contents, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return Contents{}, err
	}
	script, w := io.Pipe()
	defer script.Close() //nolint:errcheck // ends pg_restore if the scan has failed
	go func() { _ = w.CloseWithError(t.run(ctx, nil, file, w, "pg_restore", "--file=-")) }()
	return scan(script)
}

var (
	copyStatement = regexp.MustCompile(`^COPY (\S+) .*FROM stdin;$`)
	secondBytea   = regexp.MustCompile(`^[^\t]*\t\\\\x((?:[0-9a-f]{2})+)\t`)
	roleStatement = regexp.MustCompile(`^(?:ALTER .* OWNER TO|GRANT .* TO|ALTER DEFAULT PRIVILEGES .* TO|REVOKE .* FROM) ("(?:[^"]|"")+"|[a-z_][a-z0-9_$]*)(?: WITH GRANT OPTION)?;$`)
)

// scan reads the SQL script of a backup.
func scan(script io.Reader) (c Contents, err error) {
	rows := map[string]int64{}
	table := "" // set within a table's rows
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
		case table == "public.encryption_keys": // its second column
			if m := secondBytea.FindSubmatch(line); m != nil {
				sealed, _ := hex.DecodeString(string(m[1])) // the pattern admits only hex
				c.KeyTests = append(c.KeyTests, sealed)
			}
		case table != "":
			rows[table]++
		default:
			if m := copyStatement.FindSubmatch(line); m != nil {
				table = string(m[1])
			} else if m := roleStatement.FindStringSubmatch(string(line)); m != nil && !slices.Contains(c.roles, m[1]) && !strings.HasPrefix(m[1], "pg_") {
				c.roles = append(c.roles, m[1])
			}
		}
	}
	if c.Schema == 0 || !slices.Contains(c.roles, ownerRole) {
		return c, errors.New("it is not a complete dump of a migrated Countersign database, with owners and privileges")
	}
	c.Tickets, c.Events, c.running = rows["public.tickets"], rows["public.audit_leaves"], rows["public.processes"] > 0
	return c, nil
}

// countSQL selects Tickets and Events from a database.
const countSQL = `SELECT (SELECT count(*) FROM public.tickets), (SELECT count(*) FROM public.audit_leaves)`
