// Package envfile reads and writes countersign.env, in the syntax that systemd and POSIX shells share.
package envfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// Name is the file's name. It lies beside the configuration file.
const Name = "countersign.env"

const maxSize = 1 << 20

var (
	escape     = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
	unescape   = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, "$", "\\`", "`")
	assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export +)?([A-Za-z_]\w*)=(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\r\n]*))`)
)

// Line returns one assignment.
func Line(name, value string) string { return name + `="` + escape.Replace(value) + "\"\n" }

// Read returns the variables of a file. It skips lines that are not assignments, as systemd does. A file that is
// missing or not readable has no variables: systemd may have read it as root.
func Read(path string) (map[string]string, error) {
	values := map[string]string{}
	file, err := os.Open(path) //nolint:gosec // beside the operator's configuration
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return values, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // only read
	text, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxSize {
		return nil, fmt.Errorf("%s is larger than 1 MiB", path)
	}
	for _, m := range assignment.FindAllStringSubmatch(string(text), -1) {
		values[m[1]] = unescape.Replace(m[2]) + m[3] + strings.TrimSpace(m[4])
	}
	return values, nil
}
