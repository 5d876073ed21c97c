// Command countersign is a gate in front of privileged APIs: callers submit an HTTP call
// and get a ticket, people approve it in Slack, and the call is made once.
package main

import (
	"cmp"
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	_ "time/tzdata" // for systems without time zones, such as the image

	"countersign/cmd/countersign/internal/child"
	"countersign/cmd/countersign/internal/cli"
	"countersign/db/embedded"
)

// version is set at link time: -ldflags "-X main.version=v1.2.3".
var version string

// buildVersion falls back to the module's version, which go install records.
func buildVersion() string {
	if info, ok := debug.ReadBuildInfo(); version == "" && ok && info.Main.Version != "(devel)" {
		return cmp.Or(info.Main.Version, "dev")
	}
	return cmp.Or(version, "dev")
}

func main() {
	embedded.RunChildIfAsked() // the embedded database is a child of this very binary
	child.WatchIfAsked()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := cli.Run(ctx, buildVersion(), os.Args[1:], os.Getenv, os.Stdin, os.Stdout, os.Stderr)
	stop()
	child.Exit(code)
}
