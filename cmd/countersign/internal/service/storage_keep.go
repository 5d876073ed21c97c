package service

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"countersign/cmd/countersign/internal/envfile"
	"countersign/policy"
)

// Kept is something that an installation needs and that a backup of its database lacks.
type Kept struct {
	// What is a setting or a kind of file.
	What string
	// Where is an absolute path, or a reference to a variable or a program.
	Where string
}

// IsFile reports whether Where is a path.
func (k Kept) IsFile() bool { return filepath.IsAbs(k.Where) }

// storedKey is one of the keys that the data depends on.
type storedKey struct {
	setting, ref string
	generated    string // its file in the embedded database's directory, used if ref is ""
}

func (st Storage) keys() []storedKey {
	return []storedKey{
		{keysetField, cmp.Or(st.Config.Encryption.Keyset.Ref(), st.written.Encryption.Keyset), keysetFile},
		{"audit.event_key", cmp.Or(st.Config.Audit.EventKey.Ref(), st.written.Audit.EventKey), eventKeyFile},
		{"audit.checkpoint_key", cmp.Or(st.Config.Audit.CheckpointKey.Ref(), st.written.Audit.CheckpointKey), checkpointKeyFile},
	}
}

// MissingGenerated lists the keys that the configuration leaves to the embedded database in dir, and that are not there.
func (st Storage) MissingGenerated(dir string) (paths []string) {
	for _, key := range st.keys() {
		if path := filepath.Join(dir, key.generated); key.ref == "" && missing(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

var (
	comment   = regexp.MustCompile(`(?m)(^|\s)#.*`)
	reference = regexp.MustCompile(`\b(?:env:\w+|file:[^\s,"'\]}]+)`)
)

// ToKeep lists everything besides a backup that the installation needs on an empty machine. dir is the embedded database's
// directory, or "".
func (st Storage) ToKeep(dir string) []Kept {
	list := keptList{Storage: st}
	for _, key := range st.keys() {
		switch {
		case key.ref != "":
			list.addReference(key.setting, key.ref)
		case dir != "":
			list.addFile(key.setting, filepath.Join(dir, key.generated))
		default:
			list.add(key.setting, "(not in this configuration; keep it where it is used)")
		}
	}
	if file := CheckpointFilesOf(st.Config, dir).Used(); file != "" {
		list.addFile("audit.publish.file", file)
	}
	names := slices.Sorted(maps.Keys(st.files))
	for _, name := range names {
		list.addFile("configuration", name)
	}
	list.addFile("variables", envfile.PathFor(st.source.Path))
	for _, file := range st.source.databaseFiles(st.Config) {
		list.addFile("database TLS", file)
	}
	for _, file := range policy.SecretFiles(st.source.Path) {
		list.addFile("file", file)
	}
	for _, name := range names { // the text also has the references of a file that does not parse
		for _, ref := range reference.FindAll(comment.ReplaceAll(st.files[name], nil), -1) {
			list.addReference("", string(ref))
		}
	}
	if IsInitFolder(st.source.Path) {
		for _, name := range []string{".gitignore", "policy-test.yaml", "slack-manifest.yaml"} {
			list.addFile("file", filepath.Join(ConfigDir(st.source.Path), name))
		}
		keys := filepath.Join(ConfigDir(st.source.Path), "keys")
		entries, _ := os.ReadDir(keys) // IsInitFolder has found a file there
		for _, e := range entries {
			list.addFile("file", filepath.Join(keys, e.Name()))
		}
	}
	return list.kept
}

// keptList lists each place once.
type keptList struct {
	Storage
	kept []Kept
}

func (l *keptList) add(what, where string) {
	if !slices.ContainsFunc(l.kept, func(k Kept) bool { return k.Where == where }) {
		l.kept = append(l.kept, Kept{What: what, Where: where})
	}
}

// addFile skips a file that does not exist.
func (l *keptList) addFile(what, path string) {
	if absolute, err := filepath.Abs(path); err == nil && !missing(absolute) {
		l.add(what, absolute)
	}
}

// addReference adds the place of a secret. Without a setting, it skips a variable that the env file has.
func (l *keptList) addReference(setting, ref string) {
	if path, ok := l.source.fileOf(ref); ok {
		l.addFile(cmp.Or(setting, "file"), path)
		return
	}
	inEnvFile := l.source.env.At(strings.TrimPrefix(ref, "env:"), "", "").Line > 0
	if setting != "" || !inEnvFile {
		l.add(cmp.Or(setting, "variable"), ref)
	}
}
