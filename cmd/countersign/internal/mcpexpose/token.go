package mcpexpose

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// visibleASCII has no bounds on the length, because compiling them would delay the start of every command.
var visibleASCII = regexp.MustCompile(`^[!-~]+$`)

// Token returns the token in a file. If there is no file, it writes one that only this user can read.
func Token(path string) (string, error) {
	file, err := os.Open(path) //nolint:gosec // the operator names the file
	if errors.Is(err, fs.ErrNotExist) {
		return newToken(path)
	}
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(file, 1<<10))
	token := strings.TrimSpace(string(text))
	if err == nil && (len(token) < 16 || len(token) > 1000 || !visibleASCII.MatchString(token)) {
		err = fmt.Errorf("%s must contain 16 to 1000 ASCII characters without spaces; delete it to get a new token", path)
	}
	return token, err
}

func newToken(path string) (string, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the operator names the file
	if err != nil {
		return "", err
	}
	token := rand.Text()
	_, err = file.WriteString(token)
	return token, errors.Join(err, file.Close())
}
