// Package systemd tells systemd that the service is ready, and reads the settings of the Debian package's unit.
package systemd

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The directories of deploy/debian/countersign.service.
const (
	configDir = "/etc/countersign"
	// DataDir is where the service may write.
	DataDir       = "/var/lib/countersign"
	checkpointDir = DataDir + "-checkpoints"
	cacheDir      = "/var/cache/countersign"
)

// SocketVariable names the socket on which systemd waits for [Ready].
const SocketVariable = "NOTIFY_SOCKET"

const queryTimeout = 10 * time.Second

// Ready says that the service listens, as sd_notify(3) describes. It does nothing if socket is "".
func Ready(ctx context.Context, socket string) error {
	if socket == "" {
		return nil
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unixgram", socket)
	if err != nil {
		return err
	}
	_, err = io.WriteString(conn, "READY=1")
	return errors.Join(err, conn.Close())
}

// Unit has the properties of the package's unit, with its drop-ins.
type Unit map[string]string

// UnitOf returns the unit that runs the configuration in a folder, or nil.
func UnitOf(ctx context.Context, folder string) Unit {
	if absolute, _ := filepath.Abs(folder); absolute != configDir {
		return nil
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=LoadState,ProtectSystem,ReadWritePaths,LogsDirectory", "countersign.service").Output()
	unit := Unit{}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		unit[name] = value
	}
	if err != nil || unit["LoadState"] != "loaded" {
		return nil
	}
	return unit
}

// DataDirOf returns DataDir if folder is the configuration of the installed package, and otherwise "".
func DataDirOf(folder string) string {
	absolute, _ := filepath.Abs(folder) // fails only without a working directory
	if _, err := os.Stat(DataDir); err != nil || absolute != configDir {
		return ""
	}
	return DataDir
}

// Protects reports whether the unit keeps the service from writing to an absolute path.
func (u Unit) Protects(path string) bool {
	writable := append(strings.Fields(u["ReadWritePaths"]), DataDir, checkpointDir, cacheDir)
	for name := range strings.FieldsSeq(u["LogsDirectory"]) {
		writable = append(writable, "/var/log/"+name)
	}
	return u["ProtectSystem"] == "strict" && !slices.ContainsFunc(writable, func(dir string) bool {
		inside, err := filepath.Rel(resolved(strings.TrimLeft(dir, "-+")), resolved(path))
		return err == nil && filepath.IsLocal(inside)
	})
}

// resolved follows the symbolic links in the part of a path that exists.
func resolved(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil || filepath.Dir(path) == path {
		return target
	}
	return filepath.Join(resolved(filepath.Dir(path)), filepath.Base(path))
}
