package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/systemd"
	"countersign/db/pgadmin"
	"countersign/internal/fileowner"
	"countersign/jobs/ledger"
	"countersign/policy"
)

// OpenCheckpointFile creates the file if it is missing, and fails if this process cannot append to it. Without that file,
// nothing shows that a snapshot of the database was put back.
func OpenCheckpointFile(ctx context.Context, path string) error {
	if path == "" {
		return nil
	}
	err := ledger.NewFile(path).Publish(ctx, "")
	if err = cmp.Or(tryAppend(path), err); err != nil { // tryAppend also knows why a directory is missing
		what, advice := cannotAppend(path, fileowner.Account{UID: os.Geteuid()}, err)
		return fmt.Errorf("%s. Without checkpoints, a restored database could send calls twice. To start, %s", what, advice)
	}
	return nil
}

// tryAppend returns the error that appending to a file would get. It leaves no trace.
func tryAppend(path string) error {
	if existing := nearestExisting(path); existing != path {
		return tryCreate(existing)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return errors.New("it is not a regular file, so it cannot be read back")
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0) //nolint:gosec // named by the configuration
	if err != nil {
		return err
	}
	if err := cmp.Or(file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := tryCreate(filepath.Dir(path)); errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

func tryCreate(dir string) error {
	file, err := os.CreateTemp(dir, ".write-test-*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) //nolint:errcheck // an append-only directory keeps it
	_, err = file.WriteString("\n")
	return cmp.Or(err, file.Close())
}

// nearestExisting returns a path, or the last of its directories that this user can see.
func nearestExisting(path string) string {
	if _, err := os.Lstat(path); err == nil || filepath.Dir(path) == path {
		return path
	}
	return nearestExisting(filepath.Dir(path))
}

func cannotAppend(path string, user fileowner.Account, err error) (what, advice string) {
	path, _ = filepath.Abs(path) // fails only without a working directory
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		err = failure.Err
	}
	what = fmt.Sprintf("the user %s cannot append to the checkpoint file %s: %v", user, path, err)
	switch dir, existing := filepath.Dir(path), nearestExisting(path); {
	case isHome(path) && (errors.Is(err, errProtected) || os.Getenv("INVOCATION_ID") != ""): // systemd sets that
		return what, "move it out of the home directories, which the package's unit hides, and name its new directory in ReadWritePaths= (docs/production.md)"
	case errors.Is(err, syscall.EROFS), errors.Is(err, errProtected):
		return what, "make " + dir + " writable. Under systemd, the directory must exist. Then run systemctl edit countersign, and add ReadWritePaths=" + dir + " below [Service] (docs/production.md)"
	case !errors.Is(err, fs.ErrPermission):
		return what, "check its disk, or correct audit.publish.file"
	case existing != path:
		return what + belongsTo(existing), fmt.Sprintf("let %s reach and write to %s, or move the file to a directory of that user", user, dir)
	}
	return what + belongsTo(path), fmt.Sprintf("run chown %s %s && chmod u+rw %[2]s", user, path)
}

func isHome(path string) bool {
	return strings.HasPrefix(path, "/home/") || strings.HasPrefix(path, "/root/")
}

func belongsTo(path string) string {
	if owner, ok := fileowner.Of(path); ok {
		return fmt.Sprintf(". %s belongs to %s", path, owner)
	}
	return ""
}

var errProtected = errors.New("the systemd unit does not let the service write there")

// AccessWarnings lists the files that the service could not use on this machine. For root, it takes the folder's owner
// as the service's user. config is what Load returned last.
func (s *ConfigSource) AccessWarnings(ctx context.Context, config *policy.Config) (out policy.Problems) {
	folder := ConfigDir(s.Path)
	unit, checkpoints := systemd.UnitOf(ctx, folder), s.ownCheckpointFile(config)
	needed := s.neededFiles(config)
	fileowner.AsOwner(folder, func(user fileowner.Account) {
		for _, path := range needed {
			if _, err := readWatched(path); errors.Is(err, fs.ErrPermission) {
				closed := nearestExisting(path)
				out = append(out, policy.Problem{
					File: s.Path, Message: fmt.Sprintf("the service needs %s, which the user %s cannot read%s", path, user, belongsTo(closed)),
					Hint: fmt.Sprintf("give the file to %s, or let that user read it", user),
				})
			}
		}
		if checkpoints == "" {
			return
		}
		err := tryAppend(checkpoints)
		if absolute, _ := filepath.Abs(checkpoints); err == nil && unit.Protects(absolute) {
			err = errProtected
		}
		if err != nil {
			what, advice := cannotAppend(checkpoints, user, err)
			out = append(out, policy.Problem{File: s.Path, Message: "serve would not start on this machine, because " + what, Hint: advice})
		}
	})
	return out
}

// neededFiles lists the files that the service reads.
func (s *ConfigSource) neededFiles(config *policy.Config) []string {
	files, _ := filepath.Glob(filepath.Join(s.Path, "[^.]*.yaml")) // of a directory
	files = slices.Concat(files, []string{s.Path}, s.secrets, s.databaseFiles(config))
	if _, isRoot := fileowner.Other(ConfigDir(s.Path)); isRoot { // another user gets a note from the file itself
		files = append(files, envfile.PathFor(s.Path))
	}
	if keyset, ok := s.fileOf(config.Encryption.Keyset.Ref()); ok { // it is not watched, so secrets lacks it
		files = append(files, keyset)
	}
	return files
}

// fileOf returns the path of a file: reference.
func (s *ConfigSource) fileOf(ref string) (path string, ok bool) {
	if path, ok = strings.CutPrefix(ref, "file:"); ok && !filepath.IsAbs(path) {
		path = filepath.Join(ConfigDir(s.Path), path)
	}
	return path, ok
}

// ownCheckpointFile returns the file to which a worker with this configuration appends, or "".
func (s *ConfigSource) ownCheckpointFile(config *policy.Config) string {
	if DatabaseURL(config, s.env.Getenv) != "" && config.Audit.CheckpointKey.IsZero() { // another process signs
		return ""
	}
	return s.checkpointFiles(config).Current
}

// databaseFiles lists the certificates and keys that the service's database URLs name.
func (s *ConfigSource) databaseFiles(config *policy.Config) []string {
	standby := cmp.Or(config.Database.ReadURL.Reveal(), s.env.Getenv("READ_DATABASE_URL"))
	return slices.Concat(pgadmin.URLFiles(DatabaseURL(config, s.env.Getenv)), pgadmin.URLFiles(standby))
}

// AccessWarnings is [ConfigSource.AccessWarnings] for a restored installation.
func (st Storage) AccessWarnings(ctx context.Context) policy.Problems {
	return st.source.AccessWarnings(ctx, st.Config)
}
