package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// load restores a backup in one transaction, and returns a note for each foreign entry that it had to leave out.
//
// pg_restore only decodes the file. It would send settings of its own version, which an older server rejects, and would
// fail on whatever another provider had added to the database.
func (t tools) load(ctx context.Context, to Address, file *os.File) (notes []string, err error) {
	conn, err := to.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx) //nolint:errcheck // rolls back unless the commit has succeeded
	script, err := t.script(ctx, file)
	if err != nil {
		return nil, err
	}
	defer script.Close() //nolint:errcheck // ends pg_restore after a failure
	l := &loader{conn: conn.PgConn(), script: bufio.NewReaderSize(script, 64<<10)}
	if err := l.exec(ctx, `BEGIN`); err != nil {
		return nil, err
	}
	if err := l.run(ctx); err != nil {
		return nil, err
	}
	return l.notes, l.exec(ctx, `COMMIT`)
}

// loader runs the SQL script of a backup, entry by entry.
type loader struct {
	conn   *pgconn.PgConn
	script *bufio.Reader
	notes  []string

	entry   entry
	pending strings.Builder // the entry's statements that are not sent yet
	failed  error           // why the entry cannot be restored
}

func (l *loader) run(ctx context.Context) error {
	for {
		line, err := l.script.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return l.endEntry(ctx)
		}
		if err != nil {
			return err
		}
		text := strings.TrimSuffix(line, "\n")
		if next, ok := parseEntry(text); ok {
			err = l.startEntry(ctx, next)
		} else if copyStatement.MatchString(text) {
			err = l.copy(ctx, text)
		} else if !l.ignores(text) {
			l.pending.WriteString(line)
		}
		if err != nil {
			return err
		}
	}
}

// ignores reports whether a line is for psql, is a setting that older servers lack, or would end the transaction.
func (l *loader) ignores(line string) bool {
	if strings.HasPrefix(l.entry.kind, "BLOB") && (line == "BEGIN;" || line == "COMMIT;") {
		return true
	}
	return strings.HasPrefix(line, `\restrict `) || strings.HasPrefix(line, `\unrestrict `) || line == "SET transaction_timeout = 0;"
}

func (l *loader) startEntry(ctx context.Context, next entry) error {
	if err := l.endEntry(ctx); err != nil {
		return err
	}
	l.entry, l.failed = next, nil
	if next.foreign() {
		return l.exec(ctx, `SAVEPOINT entry`)
	}
	return nil
}

func (l *loader) endEntry(ctx context.Context) error {
	l.flush(ctx)
	e := l.entry
	_, refused := errors.AsType[*pgconn.PgError](l.failed)
	switch {
	case l.failed == nil && e.foreign():
		return l.exec(ctx, `RELEASE entry`)
	case l.failed == nil:
		return nil
	case refused && e.foreign():
		l.notes = append(l.notes, fmt.Sprintf("left out %s %s, which is not Countersign's: %v", e.kind, e.name, l.failed))
		return l.exec(ctx, `ROLLBACK TO entry; RELEASE entry`)
	}
	return fmt.Errorf("load %s %s: %w", e.kind, e.name, l.failed)
}

func (l *loader) flush(ctx context.Context) {
	if l.failed == nil && !l.entry.skipped() {
		l.failed = l.exec(ctx, l.pending.String())
	}
	l.pending.Reset()
}

// copy sends the rows that follow a COPY statement. It returns an error only if the script cannot be read.
func (l *loader) copy(ctx context.Context, statement string) error {
	l.flush(ctx)
	rows := &copyRows{script: l.script}
	if l.failed == nil && !l.entry.skipped() {
		_, l.failed = l.conn.CopyFrom(ctx, rows, statement)
	}
	if l.failed != nil && !l.entry.foreign() {
		return l.endEntry(ctx)
	}
	_, err := io.Copy(io.Discard, rows)
	return err
}

func (l *loader) exec(ctx context.Context, sql string) error { return l.conn.Exec(ctx, sql).Close() }
