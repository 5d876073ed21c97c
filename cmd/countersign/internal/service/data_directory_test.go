package service

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

// folderWith creates files, and directories for the names that end in a slash. It returns the path of a configuration there.
func folderWith(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range names {
		require.NoError(t, os.MkdirAll(filepath.Dir(dir+"/"+name), 0o700))
		if !strings.HasSuffix(name, "/") {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600))
		}
	}
	return filepath.Join(dir, "countersign.yaml")
}

func TestDataDirectoryMovesWithTheConfiguration(t *testing.T) {
	t.Parallel()
	byInit, elsewhere := []string{"countersign.env", "keys/checkpoint.pub", "data/"}, filepath.Dir(folderWith(t, "data/"))+"/data"
	for name, c := range map[string]struct {
		files         []string
		written, want string
	}{
		"relative":                   {byInit, "data", "DIR/data"},
		"relative and not beside it": {nil, "data", "data"},
		"an earlier init's, moved":   {byInit, "/gone/data", "DIR/data"},
		"absolute and there":         {byInit, elsewhere, elsewhere},
		"a volume that is missing":   {byInit, "/gone/volume", "/gone/volume"},
		"not written by init":        {[]string{"data/"}, "/gone/data", "/gone/data"},
	} {
		path, config := folderWith(t, c.files...), &policy.Config{}
		config.Server.DataDir, config.Audit.Publish.File = c.written, c.written+"/checkpoints.txt"
		locateData(config, path)
		want := strings.Replace(c.want, "DIR", filepath.Dir(path), 1)
		require.Equal(t, want, config.Server.DataDir, name)
		require.Equal(t, want+"/checkpoints.txt", config.Audit.Publish.File, name)
	}
}

func TestFirstStartIsRefusedWhereThereWasADatabase(t *testing.T) {
	t.Parallel()
	for files, trace := range map[string]string{
		"countersign.env keys/checkpoint.pub data/": "",
		"keys/":                               "",
		"countersign.env keys/checkpoint.pub": "init created that directory",
		"countersign.env keys/checkpoint.pub data/ keys/.database": "keys/.database",
		"data/audit-checkpoints.txt":                               "has its checkpoints",
	} {
		path, config := folderWith(t, strings.Fields(files)...), &policy.Config{}
		config.Server.DataDir = filepath.Join(filepath.Dir(path), "data")
		if err := CheckFirstStart(path, config); trace == "" {
			require.NoError(t, err, files)
		} else {
			require.ErrorContains(t, err, trace, files)
		}
	}
}
