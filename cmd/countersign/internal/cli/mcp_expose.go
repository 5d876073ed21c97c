package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"countersign/cmd/countersign/internal/mcpexpose"
	"countersign/cmd/countersign/internal/term"
)

// exposeWord selects mcp expose. It is not a subcommand, because without a command after it, it names an upstream.
const exposeWord = "expose"

var errExposeUsage = usageError{errors.New("to serve a local MCP server, write: countersign mcp expose -- COMMAND [ARGUMENT...]")}

type exposeFlags struct {
	Name      string `help:"Name of the upstream in the printed configuration." default:"local" group:"With expose"`
	Port      uint16 `help:"Port to listen on, at 127.0.0.1. With 0, a free one is chosen." default:"8090" group:"With expose"`
	TokenFile string `help:"File with the token, created if it is missing. Default: countersign/NAME.token in the user's configuration directory." placeholder:"FILE" type:"path" group:"With expose"`
}

var plainName = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)

// expose serves a program until the process is interrupted. Standard output gets only the upstream's configuration.
func (f exposeFlags) expose(env environment, command []string) error {
	if !plainName.MatchString(f.Name) {
		return usageError{errors.New("--name: use lower-case letters, digits, - and _, and start with a letter")}
	}
	directory, err := os.UserConfigDir()
	if err != nil && f.TokenFile == "" {
		return usageError{fmt.Errorf("%w; name a file with --token-file", err)}
	}
	tokenFile := cmp.Or(f.TokenFile, filepath.Join(directory, "countersign", f.Name+".token"))
	token, err := mcpexpose.Token(tokenFile)
	if err != nil {
		return usageError{fmt.Errorf("--token-file: %w", err)}
	}
	listener, err := new(net.ListenConfig).Listen(env.ctx, "tcp", "127.0.0.1:"+strconv.Itoa(int(f.Port)))
	if err != nil {
		return fmt.Errorf("%w; choose another port with --port", err)
	}
	return mcpexpose.Serve(env.ctx, listener, mcpexpose.Config{
		Command: command, Token: token, Stderr: env.stderr,
		Log: func(line string) { _, _ = fmt.Fprintln(env.stderr, "countersign:", term.Line(line)) },
		Ready: func() {
			_, _ = fmt.Fprintf(env.stdout, `# Add this to the configuration, and add %[1]s to a caller's upstreams. Agents connect to /mcp/%[1]s.
upstreams:
  - name: %[1]s
    protocol: mcp
    base_url: http://%[2]s%[3]s
    credentials: {header: Authorization, prefix: "Bearer ", value: %[4]q}
`, f.Name, listener.Addr(), mcpexpose.Path, "file:"+tokenFile)
		},
	})
}
