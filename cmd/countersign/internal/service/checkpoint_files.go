package service

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"countersign/cmd/countersign/internal/systemd"
	"countersign/jobs/ledger"
	"countersign/policy"
)

const (
	checkpointsName = "checkpoints.txt"
	// oldCheckpointsName is the default file of the releases before 0.13.0, in the embedded database's directory.
	oldCheckpointsName = "audit-checkpoints.txt"
)

// CheckpointFiles says where this machine keeps its checkpoints.
type CheckpointFiles struct {
	// Current gets the new checkpoints. It is "" if another process signs them.
	Current string
	// Former are only read. They have the checkpoints from before an upgrade, or from before a move of the database.
	Former []string
}

// CheckpointDir returns the directory for the checkpoints of the embedded database in dir. It is beside dir, so that a
// copy of the database does not include it.
func CheckpointDir(dir string) string {
	absolute, _ := filepath.Abs(dir) // fails only without a working directory
	return absolute + "-checkpoints"
}

// CheckpointFilesOf returns the files of a configuration. embeddedDir is "" for an external database. A file inside the
// embedded database's directory is never the current one, because it would go back in time with the database.
func CheckpointFilesOf(config *policy.Config, embeddedDir string) CheckpointFiles {
	configured, dir := config.Audit.Publish.File, cmp.Or(embeddedDir, config.Server.DataDir)
	elsewhere := configured != "" && !isInside(dir, configured)
	if dir == "" || elsewhere {
		return CheckpointFiles{Current: configured}
	}
	beside := filepath.Join(CheckpointDir(dir), checkpointsName)
	inside := cmp.Or(configured, filepath.Join(dir, checkpointsName))
	old := filepath.Join(dir, oldCheckpointsName)
	switch {
	case embeddedDir != "":
		return CheckpointFiles{Current: beside, Former: []string{inside, old}}
	case configured != "":
		return CheckpointFiles{Current: inside, Former: []string{beside, old}}
	}
	return CheckpointFiles{}
}

// Ledger returns the files for a signer, or nil if there are none.
func (f CheckpointFiles) Ledger() *ledger.File {
	if f.Current == "" {
		return nil
	}
	return ledger.NewFile(f.Current, f.Former...)
}

// Used returns the first file that has checkpoints, or "".
func (f CheckpointFiles) Used() string {
	for _, path := range slices.Concat([]string{f.Current}, f.Former) {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 {
			return path
		}
	}
	return ""
}

// setDefaultCheckpointFile gives a file to a configuration that signs the log of an external database.
func setDefaultCheckpointFile(config *policy.Config, configPath string, getenv func(string) string) {
	signs := !config.Audit.CheckpointKey.IsZero()
	if config.Audit.Publish.File != "" || !signs || DatabaseURL(config, getenv) == "" {
		return
	}
	folder := ConfigDir(configPath)
	dir := cmp.Or(config.Server.DataDir, systemd.DataDirOf(folder), filepath.Join(folder, "data"))
	config.Audit.Publish.File, _ = filepath.Abs(filepath.Join(dir, checkpointsName)) // fails only without a working directory
}

// checkpointFiles is [CheckpointFilesOf] before a database is opened.
func (s *ConfigSource) checkpointFiles(config *policy.Config) CheckpointFiles {
	if DatabaseURL(config, s.env.Getenv) != "" {
		return CheckpointFilesOf(config, "")
	}
	return CheckpointFilesOf(config, config.Server.DataDir)
}

// movedCheckpointsAdvice says if audit.publish.file names a file that no longer grows.
func (s *ConfigSource) movedCheckpointsAdvice(config *policy.Config) policy.Problems {
	configured, current := config.Audit.Publish.File, s.checkpointFiles(config).Current
	if configured == "" || configured == current {
		return nil
	}
	return policy.Problems{{
		File: s.Path, Message: "audit.publish.file is in the embedded database's directory, so new checkpoints go to " + current,
		Hint: "remove the setting, and point whatever reads the file at the new one",
	}}
}

// isInside reports whether a file is below dir, after symbolic links. The file need not exist.
func isInside(dir, file string) bool {
	relative, err := filepath.Rel(resolved(dir), resolved(file))
	return err == nil && filepath.IsLocal(relative)
}

// resolved returns an absolute path, and follows the symbolic links in the part of it that exists.
func resolved(path string) string {
	path, _ = filepath.Abs(path) // fails only without a working directory
	existing := nearestExisting(path)
	target, err := filepath.EvalSymlinks(existing)
	if err != nil {
		return path
	}
	return filepath.Join(target, path[len(existing):])
}
