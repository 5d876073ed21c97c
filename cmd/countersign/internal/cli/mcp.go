package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"countersign/cmd/countersign/internal/mcpbridge"
	"countersign/cmd/countersign/internal/term"
)

type mcpCmd struct {
	Server    string   `help:"Address of the server, such as https://countersign.example.com (or $COUNTERSIGN_URL)." placeholder:"URL"`
	KeyFile   string   `help:"File with the key (or the key itself in $COUNTERSIGN_KEY)." placeholder:"FILE" type:"path"`
	AllowHTTP bool     `help:"Allow sending the key over plain http to another host." name:"allow-http"`
	Upstream  string   `arg:"" optional:"" help:"An upstream with protocol: mcp. Default: the tools of the HTTP upstreams. Or the word expose, followed by a command."`
	Command   []string `arg:"" optional:"" help:"With expose: the MCP server's program and its arguments, after --."`
	trustFlag
	exposeFlags
}

// Help is shown below the flags.
func (mcpCmd) Help() string {
	return `An MCP host starts this command and speaks to it on standard input and output. Each request goes
to the server's /mcp, or to /mcp/UPSTREAM.

  COUNTERSIGN_KEY=... countersign mcp --server https://countersign.example.com github

countersign mcp expose works in the other direction. It runs an MCP server that speaks only on
standard input and output, and serves it on 127.0.0.1 behind a token, so that the gate can call it.
It prints the upstream's configuration, and restarts the program if it exits. It never repeats a call.

  countersign mcp expose --name files -- npx -y @modelcontextprotocol/server-filesystem /srv/shared`
}

// Run exposes a program, or bridges to the server.
func (c mcpCmd) Run(env environment) error {
	switch exposes := c.Upstream == exposeWord; {
	case exposes && len(c.Command) > 0:
		return c.expose(env, c.Command)
	case len(c.Command) > 0, exposes && cmp.Or(c.Server, env.getenv("COUNTERSIGN_URL")) == "":
		return errExposeUsage
	}
	return c.bridge(env)
}

// bridge connects standard input and output to the server.
func (c mcpCmd) bridge(env environment) error {
	if c.KeyFile == "-" {
		return usageError{errors.New("--key-file: standard input carries the MCP messages; name a file, or set COUNTERSIGN_KEY")}
	}
	server := strings.TrimRight(cmp.Or(c.Server, env.getenv("COUNTERSIGN_URL")), "/")
	transport, err := c.transport(env)
	if err != nil {
		return err
	}
	flags := remoteFlags{Server: server, KeyFile: c.KeyFile, AllowHTTP: c.AllowHTTP}
	if info, err := os.Stat(c.KeyFile); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		key, err := flags.key(env)
		if err != nil {
			return usageError{err}
		}
		flags.KeyFile, env.getenv = "", func(name string) string { return map[string]string{"COUNTERSIGN_KEY": string(key)}[name] }
	}
	if _, err := flags.connect(env); err != nil { // it checks the address and the key, and sends nothing
		return err
	}
	endpoint := strings.TrimSuffix(server, "/mcp") + "/mcp"
	if c.Upstream != "" {
		endpoint += "/" + url.PathEscape(c.Upstream)
	}
	return mcpbridge.Run(env.ctx, mcpbridge.Config{
		Endpoint: endpoint, Transport: transport,
		Key: func() (string, error) {
			key, err := flags.key(env)
			return string(key), err
		},
		Log: func(err error) { _, _ = fmt.Fprintln(env.stderr, "countersign:", term.Line(err.Error())) },
	}, env.stdin, env.stdout)
}
