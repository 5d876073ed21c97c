package pgadmin

import (
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// The settings that name a file, in a URL and among key=value settings.
var (
	urlFile     = regexp.MustCompile(`[?&]ssl(?:rootcert|cert|key)=[^&\s]+`)
	settingFile = regexp.MustCompile(`(?:^|\s)ssl(?:rootcert|cert|key)\s*=\s*(?:'[^']*'|\S+)`)
)

// URLFiles lists the certificates and keys that a connection string names.
func URLFiles(text string) (paths []string) {
	replaceFiles(text, func(path string) string {
		paths = append(paths, path)
		return path
	})
	return paths
}

// LocateFiles makes each relative path in a connection string absolute, if dir has that file. It leaves any other text as it is.
func LocateFiles(text, dir string) string {
	return replaceFiles(text, func(path string) string {
		beside, _ := filepath.Abs(filepath.Join(dir, path)) // Stat fails for ""
		if _, err := os.Stat(beside); err != nil || filepath.IsAbs(path) {
			return path
		}
		return beside
	})
}

func replaceFiles(text string, replace func(path string) string) string {
	pattern, isURL := settingFile, strings.HasPrefix(strings.TrimSpace(text), "postgres")
	if isURL {
		pattern = urlFile
	}
	return pattern.ReplaceAllStringFunc(text, func(setting string) string {
		name, value, _ := strings.Cut(setting, "=")
		path := strings.Trim(value, " '")
		if plain, err := url.PathUnescape(value); isURL && err == nil {
			path = plain
		}
		if path == "system" || path == "" {
			return setting
		}
		switch next := replace(path); {
		case next == path:
			return setting
		case isURL:
			return name + "=" + strings.ReplaceAll(url.QueryEscape(next), "+", "%20")
		default:
			return name + "='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(next) + "'"
		}
	})
}
