package cli

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/alecthomas/kong"

	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/setup"
)

// withEnvFile extends the environment of a command that has --config with the env file beside the configuration.
// Variables of the process win. In a directory that init wrote, the configuration need not be named.
func withEnvFile(command *kong.Context, getenv func(string) string) (func(string) string, error) {
	for _, flag := range command.Flags() {
		if flag.Name != "config" {
			continue
		}
		given, _ := command.FlagValue(flag).(string)
		path := cmp.Or(given, getenv("COUNTERSIGN_CONFIG"))
		if path == "" && isFile(envfile.Name) {
			path = setup.ConfigFile
		}
		if !isFile(path) {
			break
		}
		values, err := envfile.Read(filepath.Join(filepath.Dir(path), envfile.Name))
		if err != nil {
			return nil, usageError{err}
		}
		values["COUNTERSIGN_CONFIG"] = path
		return func(name string) string { return cmp.Or(getenv(name), values[name]) }, nil
	}
	return getenv, nil
}

func isFile(path string) bool {
	info, err := os.Stat(path) //nolint:gosec // the operator's own path
	return err == nil && info.Mode().IsRegular()
}
