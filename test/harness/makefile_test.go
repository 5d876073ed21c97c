package harness_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// go test passes if -run matches nothing, so a renamed test would silently drop out of its make target.
func TestCommandsNameTestsThatExist(t *testing.T) {
	t.Parallel()
	const root = "../.."
	read := func(pattern string) (text string) {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		require.NoError(t, err)
		for _, file := range files {
			content, err := os.ReadFile(file)
			require.NoError(t, err)
			text += string(content)
		}
		return text
	}
	commands := regexp.MustCompile(`-run '?(Test[\w|]+)'? (\./[\w/]+)`).FindAllStringSubmatch(read("Makefile")+read("*.md")+read("docs/*.md")+read("docs/*/*.md"), -1)
	require.NotEmpty(t, commands)
	for _, command := range commands {
		tests := read(command[2] + "/*_test.go")
		for name := range strings.SplitSeq(command[1], "|") {
			require.True(t, strings.Contains(tests, "\nfunc "+name), "%s has no test %s… for `%s`", command[2], name, command[0])
		}
	}
}
