package service

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"countersign/policy"
)

// maxConfigFile bounds a configuration file, in bytes.
const maxConfigFile = 16 << 20

// Storage is the part of a configuration that says where the data and its keys are. A backup must work while the rest
// has a mistake, because the running service then keeps its old configuration. A restore must work before the other
// secrets are back.
type Storage struct {
	// Config is the whole configuration if Invalid is nil. Otherwise it has only the database, the data directory, the
	// checkpoint file, and the keys that could be read.
	Config *policy.Config
	// Invalid says why serve would refuse the configuration.
	Invalid error
	// MissingKeys names the configured encryption and audit keys that cannot be read.
	MissingKeys error

	source  *ConfigSource
	files   map[string][]byte
	written storageSettings
}

// storageSettings are the settings of a Storage as they are written.
type storageSettings struct {
	Server struct {
		DataDir string `json:"data_dir,omitempty"`
	} `json:"server,omitzero"`
	Database struct {
		URL string `json:"url,omitempty"`
	} `json:"database,omitzero"`
	Encryption struct {
		Keyset string `json:"keyset,omitempty"`
	} `json:"encryption,omitzero"`
	Audit struct {
		EventKey      string   `json:"event_key,omitempty"`
		CheckpointKey string   `json:"checkpoint_key,omitempty"`
		LogKey        string   `json:"log_key,omitempty"`
		EventKeys     []string `json:"event_keys,omitempty"`
		Publish       struct {
			File string `json:"file,omitempty"`
		} `json:"publish,omitzero"`
	} `json:"audit,omitzero"`
}

// LoadStorage is Load for the commands that need only the database. It fails if it cannot be sure which database that is.
func (s *ConfigSource) LoadStorage() (Storage, error) {
	st := Storage{source: s}
	st.Config, st.Invalid = s.Load()
	unread := st.readSettings()
	if st.Invalid == nil {
		return st, nil
	}
	if unread != nil || s.env == nil || hidesDatabase(st.Invalid) {
		return st, st.Invalid
	}
	where := storageSettings{Server: st.written.Server, Database: st.written.Database}
	where.Audit.Publish = st.written.Audit.Publish
	var err error
	if st.Config, err = st.parse(where); err != nil {
		return st, ConfigError{Err: fmt.Errorf("the database's settings cannot be used: %w", err)}
	}
	if keys, err := st.parse(storageSettings{Encryption: st.written.Encryption, Audit: st.written.Audit}); err != nil {
		st.MissingKeys = ConfigError{Err: err}
	} else {
		st.Config.Encryption, st.Config.Audit = keys.Encryption, keys.Audit
	}
	locateData(st.Config, s.Path)
	setDefaultCheckpointFile(st.Config, s.Path, s.env.Getenv)
	if err := checkNotCopied(st.Config, s.Path); err != nil {
		return st, ConfigError{Err: err}
	}
	return st, nil
}

// databaseMistake matches a problem after which a setting of the database may have been overlooked.
var databaseMistake = regexp.MustCompile(`^unknown field .* in database|did you mean "(database|server|data_dir)"|^the section "(database|server)" is already`)

func hidesDatabase(invalid error) bool {
	problems, _ := errors.AsType[policy.Problems](invalid)
	return slices.ContainsFunc(problems, func(p policy.Problem) bool { return databaseMistake.MatchString(p.Message + " " + p.Hint) })
}

// requiredSections make a configuration of the storage settings. They deny every call.
const requiredSections = `
---
upstreams: [{name: none, base_url: "https://none.invalid"}]
callers: [{name: none, key_sha256: "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef", upstreams: [none]}]
rules: [{name: none, match: {upstream: none}, action: deny}]
`

// parse decodes settings as Load would. Its error has no positions, because the text is not the file's.
func (st Storage) parse(settings storageSettings) (*policy.Config, error) {
	text, err := json.Marshal(settings)
	if err != nil {
		return nil, err
	}
	config, err := policy.Parse(filepath.Join(ConfigDir(st.source.Path), "storage.yaml"), append(text, requiredSections...), st.source.env.Getenv)
	if problems, ok := errors.AsType[policy.Problems](err); ok {
		var messages []string
		for _, p := range problems {
			messages = append(messages, p.Message)
		}
		err = errors.New(strings.Join(messages, "; "))
	}
	return config, err
}

// readSettings reads the configuration's files, and takes the settings of a Storage from them.
func (st *Storage) readSettings() (err error) {
	names := []string{st.source.Path}
	if entries, notDir := os.ReadDir(st.source.Path); notDir == nil {
		names = nil
		for _, e := range entries {
			if filepath.Ext(e.Name()) == ".yaml" && !strings.HasPrefix(e.Name(), ".") {
				names = append(names, filepath.Join(st.source.Path, e.Name()))
			}
		}
	}
	if len(names) == 0 {
		return errors.New("no configuration file")
	}
	st.files = make(map[string][]byte)
	for _, name := range names {
		text, readErr := readAtMost(name, maxConfigFile)
		st.files[name] = text
		if readErr == nil && st.written.add(text) != nil {
			readErr = st.written.add(storageSections(text))
		}
		err = errors.Join(err, readErr)
	}
	return err
}

func readAtMost(name string, limit int64) ([]byte, error) {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > limit {
		return nil, cmp.Or(err, fmt.Errorf("%s is not a configuration file", name))
	}
	return os.ReadFile(name) //nolint:gosec // the operator's configuration
}

// add sets the settings that the YAML documents of a text have.
func (s *storageSettings) add(text []byte) error {
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc storageSettings
		if err := decoder.Decode(&doc); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		s.Server, s.Database, s.Encryption = cmp.Or(s.Server, doc.Server), cmp.Or(s.Database, doc.Database), cmp.Or(s.Encryption, doc.Encryption)
		if a := doc.Audit; a.EventKey+a.CheckpointKey+a.LogKey+a.Publish.File != "" {
			s.Audit = a
		}
	}
}

// storageSection matches a top-level section of a Storage, up to the next line that starts in the first column.
var storageSection = regexp.MustCompile(`(?m)^["']?(?:server|database|encryption|audit)["']?\s*:.*(?:\n(?:[ \t#}].*|\r?$))*`)

// storageSections cuts the sections of a Storage out of a file that has a syntax error.
func storageSections(text []byte) []byte {
	return bytes.Join(storageSection.FindAll(text, -1), []byte("\n"))
}
