package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"countersign/client"
)

// folderKeys are the keys that a command could use in a directory that init wrote.
type folderKeys struct {
	usual    []namedKey // the first is the default
	flag     string     // --key-file
	variable string     // $COUNTERSIGN_KEY
}

// namedKey is a key, and the file or variable that it came from.
type namedKey struct{ source, key string }

// usualKeys returns the keys in dir's folder keys with which people usually run a command.
func usualKeys(dir, command string) []namedKey {
	first := func(holders ...string) []namedKey {
		for _, holder := range holders {
			path := filepath.Join(dir, "keys", holder+".key")
			if key, err := readSmall(environment{}, path); err == nil {
				return []namedKey{{path, key}}
			}
		}
		return nil
	}
	switch command {
	case "submit", "answer", "run":
		return first("caller")
	case "cancel": // the caller sees only its own tickets
		return append(first("caller"), first("operator")...)
	case "approve", "deny", "ask":
		return first("approver", "operator")
	}
	return first("operator", "approver")
}

func (k folderKeys) byDefault() namedKey {
	if len(k.usual) == 0 {
		return namedKey{}
	}
	return k.usual[0]
}

// used returns the key that the command sent. The key itself is empty if it came from a pipe, which can be read only once.
func (k folderKeys) used() namedKey {
	switch {
	case k.flag != "" && isFile(k.flag):
		key, _ := readSmall(environment{}, k.flag) // the command has reported an unreadable file
		return namedKey{k.flag, key}
	case k.flag != "":
		return namedKey{source: "--key-file"}
	case k.variable != "":
		return namedKey{"$COUNTERSIGN_KEY", k.variable}
	}
	return k.byDefault()
}

// adviceOn names the key that the server refused, and the next usual one. It returns "" if there is none, or if err is no
// refusal.
func (k folderKeys) adviceOn(err error) string {
	problem, isProblem := errors.AsType[*client.ProblemError](err)
	if !isProblem || codeOf(problem) != exitNotAllowed {
		return ""
	}
	used := k.used()
	isUsed := func(usual namedKey) bool { return strings.TrimSpace(usual.key) == strings.TrimSpace(used.key) }
	next := slices.IndexFunc(k.usual, isUsed) + 1
	if next == len(k.usual) {
		return ""
	}
	return fmt.Sprintf("This command used the key in %s. To use another, add --key-file %s", used.source, k.usual[next].source)
}
