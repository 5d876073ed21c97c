package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"countersign/audit"
	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/systemd"
	"countersign/internal/envelope"
	"countersign/internal/fileowner"
	"countersign/internal/openapi/openapirule"
	"countersign/policy"
	"countersign/policy/configschema"
)

// ConfigFile is the name of the configuration that init writes.
const ConfigFile = "countersign.yaml"

const (
	manifestFile    = "slack-manifest.yaml"
	fixtureFile     = "policy-test.yaml"
	keysDir         = "keys"
	callerKeyFile   = keysDir + "/caller.key"
	approverKeyFile = keysDir + "/approver.key"
	operatorKeyFile = keysDir + "/operator.key"

	callbackSecretFile = keysDir + "/callback.secret"
)

//go:embed *.tmpl
var templateFiles embed.FS

// checkDir makes the directories absolute, and refuses those that hold an installation.
func (in *installation) checkDir(ctx context.Context) (err error) {
	if in.Dir, err = filepath.Abs(in.Dir); err != nil {
		return err
	}
	if in.packaged = systemd.UnitOf(ctx, in.Dir) != nil; in.packaged {
		in.DataDir = cmp.Or(in.DataDir, systemd.DataDir)
	}
	if in.DataDir, err = filepath.Abs(cmp.Or(in.DataDir, in.path("data"))); err != nil {
		return err
	}
	for _, name := range []string{ConfigFile, envfile.Name, fixtureFile, keysDir} {
		if _, err := os.Lstat(in.path(name)); err == nil {
			return fmt.Errorf("%s exists, and init never overwrites. Choose another directory with --dir", in.path(name))
		}
	}
	entries, _ := os.ReadDir(in.DataDir) // write reports a directory that cannot be used
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "dev" && e.Name() != "lost+found" && e.Name()[0] != '.' }) {
		return fmt.Errorf("the data directory %s is not empty. Choose another with --data-dir", in.DataDir)
	}
	if file := service.CheckpointFilesOf(&policy.Config{}, in.DataDir).Used(); file != "" {
		return fmt.Errorf("%s has the checkpoints of another installation. Move it away, or choose another directory with --data-dir", file)
	}
	return nil
}

// DataDirSetting returns server.data_dir. It is relative inside the folder, so that the folder can be moved.
func (in *installation) DataDirSetting() string {
	if inside, err := filepath.Rel(in.Dir, in.DataDir); err == nil && filepath.IsLocal(inside) {
		return inside
	}
	return in.DataDir
}

// render generates the keys, and returns the content of each file by name.
func (in *installation) render() (map[string]string, error) {
	keyset, keysetErr := envelope.NewKeyset()
	logName := service.NewLogName()
	event, _, eventErr := audit.NewKey(logName + "/events")
	checkpoint, public, checkpointErr := audit.NewKey(logName)
	caller, callerHash, callerErr := policy.NewKey()
	approver, approverHash, approverErr := policy.NewPersonKey()
	operator, operatorHash, operatorErr := policy.NewPersonKey()
	if err := errors.Join(keysetErr, eventErr, checkpointErr, callerErr, approverErr, operatorErr); err != nil {
		return nil, fmt.Errorf("generate the keys: %w", err)
	}
	in.CallerHash, in.ApproverHash, in.OperatorHash = callerHash, approverHash, operatorHash
	files := map[string]string{
		"keys/keyset.json": keyset + "\n", "keys/event.key": event + "\n", "keys/checkpoint.key": checkpoint + "\n",
		"keys/checkpoint.pub": public + "\n", callerKeyFile: caller + "\n", operatorKeyFile: operator + "\n",
		"keys/metrics.token": rand.Text() + rand.Text() + "\n",
		envfile.Name:         "# Secrets for " + ConfigFile + ". Countersign, systemd and shells can read this file.\n",
		".gitignore":         "/" + envfile.Name + "\n/keys/\n/data/\n/data-checkpoints/\n" + ignoredCopies,
	}
	if _, err := os.Lstat(in.path(configschema.FileName)); err != nil { // check --schema may have written it
		files[configschema.FileName] = configschema.JSON
	}
	if in.Receiver != nil {
		files[callbackSecretFile] = NewCallbackSecret() + "\n"
	}
	if in.Database != nil && in.Database.ca != "" {
		files[databaseCAFile] = in.Database.ca
	}
	if in.Slack == nil {
		files[approverKeyFile] = approver + "\n"
	}
	for _, name := range slices.Sorted(maps.Keys(in.env)) {
		files[envfile.Name] += envfile.Line(name, in.env[name])
	}
	templates := template.Must(template.New("").Funcs(template.FuncMap{"quote": strconv.Quote}).ParseFS(templateFiles, "*.tmpl"))
	in.Starter = in.API.Starter("", "*approval")
	in.Starter.Caller = in.CallerName()
	in.Starter.More = openapirule.YAML(in.Rules, in.API.Name, "*approval")
	for _, name := range []string{ConfigFile, fixtureFile} {
		var b strings.Builder
		if err := templates.ExecuteTemplate(&b, name+".tmpl", in); err != nil {
			return nil, err
		}
		files[name] = b.String()
	}
	return files, nil
}

func (in *installation) write(files map[string]string, created *createdPaths) error {
	if err := os.Mkdir(in.path(keysDir), 0o700); err != nil {
		return err
	}
	*created = append(*created, in.path(keysDir))
	fileowner.Inherit(in.path(keysDir))
	if err := fileowner.MkdirAll(in.DataDir, 0o711, in.Dir); err != nil { // the embedded Postgres may run under another account
		return fmt.Errorf("create the data directory: %w. Choose another with --data-dir", err)
	}
	if in.Database == nil {
		if err := fileowner.MkdirAll(service.CheckpointDir(in.DataDir), 0o755, in.Dir); err != nil {
			return fmt.Errorf("create the directory for checkpoints, beside the data directory: %w. Choose another with --data-dir", err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		mode := fs.FileMode(0o644)
		if name == envfile.Name || strings.HasPrefix(name, keysDir+"/") {
			mode = 0o600
		}
		err := created.writeFile(in.path(name), files[name], mode)
		if name == ".gitignore" && errors.Is(err, fs.ErrExist) {
			in.printf("Add %s, keys/, data/ and data-checkpoints/ to your .gitignore. Also add: %s\n", envfile.Name, strings.Join(strings.Fields(ignoredCopies), " "))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// ignoredCopies are the backups, archives and logs that the manual's commands leave in the folder.
const ignoredCopies = "*.dump\n.incomplete-backup-*\n*.tar\n*.bak\n*.before-upgrade\n*.log\n/audit.jsonl\n/audit.cursor\n/lost/\n/moved/\n"

// createdPaths lists what this run has created, so that a failure removes nothing else.
type createdPaths []string

// writeFile fails if the file exists.
func (c *createdPaths) writeFile(path, text string, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode) //nolint:gosec // the operator names the directory
	if err != nil {
		return err
	}
	*c = append(*c, path)
	fileowner.Inherit(path)
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

func (c *createdPaths) remove() (err error) {
	for _, path := range slices.Backward(*c) {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}
