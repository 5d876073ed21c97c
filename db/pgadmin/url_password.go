package pgadmin

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const encodePassword = "Percent-encode the password and the names: write @ as %40, / as %2F, ? as %3F, & as %26, = as %3D and % as %25" //nolint:gosec // advice, not a password

var (
	// textSetting matches the query parameters whose values can have an @.
	textSetting = regexp.MustCompile(`^(user|password|dbname|host|options|role|search_path|(fallback_)?application_name|passfile|service\w*|ssl\w+|krb\w+)=`)
	// passwordSetting matches a password that is given as a query parameter.
	passwordSetting = regexp.MustCompile(`[?&](ssl)?password=`)
)

// checkLogin refuses a URL whose password may not end where the driver ends it, which is at the first @ or /. The
// driver would take the rest for the host or the database, and print it. address is the URL after its scheme.
func checkLogin(address string) error {
	var login string
	if end := strings.IndexAny(address, "@/"); end >= 0 && address[end] == '@' {
		login, address = address[:end], address[end+1:]
	}
	location, query, _ := strings.Cut(address, "?")
	stray := strings.Contains(location, "@") || passwordSetting.MatchString(login)
	for setting := range strings.SplitSeq(query, "&") {
		if strings.Contains(setting, "@") && !textSetting.MatchString(setting) {
			stray = true
		}
	}
	if stray {
		return errors.New("not a valid Postgres URL: it is unclear where its password ends. " + encodePassword)
	}
	return nil
}

// checkSyntax refuses a text that has a password and that the driver cannot parse. The driver's own error would quote
// the parts of the password that it did not recognise.
func checkSyntax(text, advice string) error {
	if !strings.Contains(text, "@") && !strings.Contains(text, "password") {
		return nil
	}
	_, err := pgconn.ParseConfig(text)
	invalid, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if _, missingFile := errors.AsType[*fs.PathError](err); !ok || missingFile { // the file may exist where the service runs
		return nil
	}
	if strings.Contains(withoutInput(invalid), "sslmode") {
		advice = "Write sslmode=verify-full"
	}
	return fmt.Errorf("not valid: %s. %s", withoutInput(invalid), advice)
}

// withoutInput returns the reason of a parse error, up to the first text that it quotes.
func withoutInput(err *pgconn.ParseConfigError) string {
	bare := *err
	bare.ConnString = ""
	reason := strings.TrimPrefix(bare.Error(), "cannot parse ``: ")
	if before, _, quotes := strings.Cut(reason, `"`); quotes {
		reason = strings.TrimRight(before, " :")
		if strings.Count(reason, "(") > strings.Count(reason, ")") {
			reason += ")"
		}
	}
	return reason
}
