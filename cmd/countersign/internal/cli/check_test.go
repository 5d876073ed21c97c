package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy/configschema"
)

func TestCheckDoesWhatServeCheckDoes(t *testing.T) {
	t.Parallel()
	valid := written{upstream: nowhere, origin: nowhere, slack: nowhere}.yaml()
	for text, codes := range map[string][2]int{
		valid:                      {0, 0},
		valid + "revision: ${X}\n": {0, exitUsage},
		valid + "rulez: []\n":      {exitUsage, exitUsage},
	} {
		path := write(t, "countersign.yaml", text)
		for i, flags := range [][]string{{"--config", path}, {"--config", path, "--strict"}} {
			short := command(t, servingEnv("postgres://db/gate"), append([]string{"check"}, flags...)...)
			long := command(t, servingEnv("postgres://db/gate"), append([]string{"serve", "--check"}, flags...)...)
			require.Equal(t, codes[i], short.code, short.stderr)
			require.Equal(t, []any{long.code, long.stdout.String(), long.stderr.String()}, []any{short.code, short.stdout.String(), short.stderr.String()})
		}
	}
}

func TestCheckWarnsOfADatabaseCAThatItCannotRead(t *testing.T) {
	t.Parallel()
	path := write(t, "countersign.yaml", written{upstream: nowhere, origin: nowhere, slack: nowhere}.yaml())
	r := command(t, servingEnv("postgres://gate:secret@db/gate?sslmode=verify-full&sslrootcert=/nowhere/ca.pem"), "check", "--config", path)
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stderr.String(), "warning: DATABASE_URL names a file that cannot be read here")
	r = command(t, servingEnv("postgres://gate:secret@db/gate?sslmode=verify_full"), "check", "--config", path)
	require.Contains(t, r.stderr.String(), "sslmode=verify-full")
	require.NotContains(t, r.stderr.String(), "Percent-encode")
}

func TestCheckPrintsTheSchemaWithoutAConfiguration(t *testing.T) {
	t.Parallel()
	require.Equal(t, configschema.JSON, succeeds(t, nil, "check", "--schema"))
}

func TestRestoreWritesTheSchemaThatAConfigurationNames(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{"# yaml-language-server: $schema=./" + configschema.FileName: true, "rules: []": false} {
		path := write(t, "countersign.yaml", text)
		writeNamedSchema(path)
		require.Equal(t, want, isFile(filepath.Join(filepath.Dir(path), configschema.FileName)))
	}
}

func TestGuessedCommandNamesTheRightOne(t *testing.T) {
	t.Parallel()
	for guess, want := range map[string]string{
		"validate countersign.yaml": "countersign check", "config check": "countersign check", "status": "countersign doctor",
		"whoami": "countersign keys check", "reload": "SIGHUP", "keys rotate --all": "countersign keys new",
		"check other.yaml": "--config other.yaml", "keys hash new.key": "--key-file FILE",
	} {
		r := command(t, nil, strings.Fields(guess)...)
		require.Equal(t, exitUsage, r.code)
		require.Contains(t, r.stderr.String(), want, guess)
	}
	for _, guess := range guesses {
		for _, name := range guess.commands {
			require.Contains(t, command(t, nil, strings.Fields(name)...).stderr.String(), guess.advice, "%s is a command", name)
		}
	}
}

func TestE2EKeysCommandsNeverUseTheFoldersKey(t *testing.T) {
	t.Parallel()
	dir := readableDir(t)
	succeeds(t, nil, "init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9")
	config, caller := filepath.Join(dir, "countersign.yaml"), filepath.Join(dir, "keys", "caller.key")
	key, err := os.ReadFile(caller) //nolint:gosec // of this test
	require.NoError(t, err)
	piped := func(input, variable string, args ...string) *running {
		r := launchWith(t, map[string]string{"COUNTERSIGN_CONFIG": config, "COUNTERSIGN_KEY": variable}, strings.NewReader(input), args...)
		r.end(t, commandLimit)
		return r
	}
	require.Equal(t, exitNotAllowed, piped("garbage", "", "keys", "check").code)
	require.Equal(t, exitUsage, piped("", "", "keys", "hash").code)
	require.Contains(t, piped(string(key), "", "keys", "check").stdout.String(), "shop-bot")
	require.Contains(t, piped("garbage", string(key), "keys", "check").stdout.String(), "shop-bot")
	require.Equal(t, piped("garbage", "", "keys", "hash", "--key-file", caller).stdout.String(), piped(string(key), "", "keys", "hash").stdout.String())

	redirected, err := os.Open(caller) //nolint:gosec // of this test
	require.NoError(t, err)
	defer redirected.Close() //nolint:errcheck // only read
	r := launchWith(t, map[string]string{"COUNTERSIGN_KEY": "csk_other"}, redirected, "keys", "hash")
	require.Zero(t, r.end(t, commandLimit))
	require.Contains(t, r.stderr.String(), "the key in $COUNTERSIGN_KEY")

	t.Run("the schema is no configuration", func(t *testing.T) {
		t.Parallel()
		require.FileExists(t, filepath.Join(dir, configschema.FileName))
		require.Contains(t, succeeds(t, nil, "check", "--config", dir, "--strict"), "is valid")
	})
}
