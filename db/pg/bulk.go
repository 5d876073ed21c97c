package pg

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// Columns transposes rows into one array per column, as unnest takes them.
type Columns []pgtype.FlatArray[any]

// Add appends a row.
func (c *Columns) Add(row ...any) {
	if *c == nil {
		*c = make(Columns, len(row))
	}
	for i, value := range row {
		(*c)[i] = append((*c)[i], value)
	}
}

// Args returns the arrays, followed by more, as the arguments of a statement.
func (c *Columns) Args(more ...any) []any {
	out := make([]any, 0, len(*c)+len(more))
	for _, column := range *c {
		out = append(out, column)
	}
	return append(out, more...)
}

// Bulk is a statement that writes any number of rows. Postgres prepares the constraints of a
// table once per statement, so this is much cheaper than one statement per row.
type Bulk struct {
	// many takes an array for each column. one takes the values of a single row, which saves unnesting the arrays.
	many, one string
	// guarded means that the statement takes the number of rows as its last argument.
	guarded bool
	columns int
}

// NewBulk builds a statement. fields lists the input columns as "name type, ...". In sql, $rows
// stands for the input table u, and $names for the names of its columns.
func NewBulk(sql, fields string) *Bulk {
	var names, arrays, values []string
	for i, field := range strings.Split(fields, ",") {
		name, typ, _ := strings.Cut(strings.TrimSpace(field), " ")
		value := fmt.Sprintf("$%d::%s", i+1, typ)
		names, arrays, values = append(names, name), append(arrays, value+"[]"), append(values, value)
	}
	list := strings.Join(names, ", ")
	from := func(rows string) string {
		return strings.NewReplacer("$names", list, "$rows", rows+" AS u("+list+")").Replace(sql)
	}
	return &Bulk{many: from("unnest(" + strings.Join(arrays, ", ") + ")"), one: from("(VALUES (" + strings.Join(values, ", ") + "))"), columns: len(names)}
}

// Guard makes an UPDATE fail unless it changes one row for each input row. The rows are locked, so a failure points to a
// bug or to a write outside the store. Postgres checks the count, because COMMIT may follow in the same round trip.
func (s *Bulk) Guard(table string) *Bulk {
	check := fmt.Sprintf(` RETURNING 1) SELECT write_conflict('%s', count(*), $%[2]d) FROM changed HAVING count(*) <> $%[2]d`, table, s.columns+1)
	return &Bulk{many: `WITH changed AS (` + s.many + check, one: `WITH changed AS (` + s.one + check, guarded: true}
}

// Queue adds the statement to b. rows must not be empty.
func (s *Bulk) Queue(b *pgx.Batch, rows Columns) {
	sql, args := s.many, rows.Args()
	if len(rows[0]) == 1 {
		sql = s.one
		for i, column := range rows {
			args[i] = column[0]
		}
	}
	if s.guarded {
		args = append(args, len(rows[0]))
	}
	b.Queue(sql, args...)
}

// IntArray renders numbers as a Postgres array literal, because unnest flattens nested arrays.
func IntArray(numbers []int) string {
	out := make([]string, len(numbers))
	for i, n := range numbers {
		out[i] = strconv.Itoa(n)
	}
	return "{" + strings.Join(out, ",") + "}"
}

// MustJSON marshals v. On an error it returns invalid JSON, which makes the statement fail.
func MustJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return "cannot marshal: " + err.Error()
	}
	return string(b)
}

// OptionalJSON is MustJSON, but returns nil for nil.
func OptionalJSON[T any](v *T) *string {
	if v == nil {
		return nil
	}
	s := MustJSON(v)
	return &s
}
