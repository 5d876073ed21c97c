package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/goccy/go-yaml"

	"countersign/cmd/countersign/internal/dev"
	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/setup"
	"countersign/internal/fileowner"
)

// withEnvFile extends a command's environment with what the installation's directory says. A command with --config
// gets the env file, and one that calls the API gets the server's address and a key. Variables of the process win. In a
// directory that init wrote, the configuration need not be named. It also returns the keys that the command could use.
func withEnvFile(command *kong.Context, getenv func(string) string) (func(string) string, folderKeys, error) {
	var keys folderKeys
	flags := map[string]string{}
	for _, flag := range command.Flags() {
		flags[flag.Name] = fmt.Sprint(command.FlagValue(flag))
	}
	path := cmp.Or(flags["config"], getenv("COUNTERSIGN_CONFIG"))
	if path == "" && isFile(envfile.Name) {
		path = setup.ConfigFile
	}
	if _, err := os.Stat(path); err != nil || flags["schema"] == "true" { //nolint:gosec // the operator's own path
		return getenv, keys, nil //nolint:nilerr // a command that needs the configuration reports this
	}
	defaults, lookup := map[string]string{}, getenv
	name := strings.Fields(command.Command())[0]
	_, takesKey := flags["key-file"]
	callsServer := takesKey && name != "keys" && flags["offline"] != "true" // keys hash and keys check are about the key that they are given
	if callsServer {
		if flags["mine"] == "true" { // the tickets that approve can decide
			name = "approve"
		}
		var err error
		if defaults, err = remoteDefaults(path, name, cmp.Or(flags["server"], getenv("COUNTERSIGN_URL"))); err != nil {
			return nil, keys, usageError{err}
		}
		if isThisInstallation := defaults["COUNTERSIGN_URL"] != ""; isThisInstallation {
			keys = folderKeys{usual: usualKeys(filepath.Dir(envfile.PathFor(path)), name), flag: flags["key-file"], variable: getenv("COUNTERSIGN_KEY")}
			defaults["COUNTERSIGN_KEY"] = keys.byDefault().key
		}
	}
	if _, configured := flags["config"]; configured && flags["offline"] != "false" { // a plain halt must not depend on the env file
		file, err := envfile.Open(envfile.PathFor(path), getenv)
		if err != nil {
			return nil, keys, usageError{err}
		}
		defaults["COUNTERSIGN_CONFIG"], lookup = path, dev.WithVariables(path, file.Getenv)
	}
	return func(name string) string { return cmp.Or(lookup(name), defaults[name]) }, keys, nil
}

// noConfig is the error of a command that has found no configuration. In init's directory, the env file is what is missing.
func noConfig(advice string) error {
	if isFile(setup.ConfigFile) && !isFile(envfile.Name) {
		return usageError{fmt.Errorf("%s is missing, so %s is not used automatically. If init wrote this folder, put it back. Otherwise %s", envfile.Name, setup.ConfigFile, advice)}
	}
	return usageError{errors.New(advice)}
}

// remoteDefaults returns the variables with which a command reaches the installation of a configuration. It returns
// none if the user named another server, which must not get this installation's keys.
func remoteDefaults(path, command, named string) (map[string]string, error) {
	dir, defaults := filepath.Dir(envfile.PathFor(path)), map[string]string{}
	if !isFile(path) {
		path = filepath.Join(dir, setup.ConfigFile)
	}
	if command == "mcp" || !isFile(path) { // an agent's directory must not choose its identity
		return defaults, nil
	}
	addresses, cert, err := serverAddresses(path)
	switch {
	case named == "" && err != nil:
		return nil, fmt.Errorf("cannot read the server's address from %s. Correct the file, or give --server and --key-file", path)
	case named != "" && !slices.Contains(addresses, strings.TrimRight(named, "/")):
		return defaults, nil
	}
	defaults["COUNTERSIGN_URL"] = addresses[0]
	if file, ok := strings.CutPrefix(cert, "file:"); ok {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		if _, err := readSmall(environment{}, file); err == nil { // else the system's authorities may do
			defaults["COUNTERSIGN_CA_FILE"] = file
		}
	}
	return defaults, nil
}

// serverAddresses returns a configuration's public URL if it has one, the URL of its listener, and the reference to its
// certificate. It reads only the server section, so that an operator can halt calls while the rest has a mistake.
func serverAddresses(path string) (addresses []string, cert string, err error) {
	var config struct {
		Server struct {
			Listen    string `yaml:"listen"`
			PublicURL string `yaml:"public_url"`
			TLS       struct {
				Cert string `yaml:"cert"`
			} `yaml:"tls"`
		} `yaml:"server"`
	}
	text, err := readUpTo(environment{}, filepath.Clean(path), 16<<20)
	if err == nil {
		err = yaml.Unmarshal([]byte(text), &config)
	}
	if err != nil {
		return nil, "", err
	}
	s, scheme := config.Server, "http://"
	if s.TLS.Cert != "" {
		scheme = "https://"
	}
	if s.PublicURL != "" {
		addresses = append(addresses, strings.TrimRight(s.PublicURL, "/"))
	}
	host, port, _ := net.SplitHostPort(cmp.Or(s.Listen, "127.0.0.1:8080"))
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return append(addresses, scheme+net.JoinHostPort(host, port)), s.TLS.Cert, nil
}

func isFile(path string) bool {
	info, err := os.Stat(path) //nolint:gosec // the operator's own path
	return err == nil && info.Mode().IsRegular()
}

// giveOutput gives a backup or an export in init's folder to the folder's owner. Elsewhere, only root may read root's.
func giveOutput(path string) {
	if service.IsInitFolder(filepath.Dir(path)) {
		fileowner.Inherit(path)
	}
}
