package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The events about versions of the configuration.
const (
	ConfigStream = "config"
	// TypeConfigLoaded and TypeConfigReloaded name the version that a process began to use, in the field "version".
	TypeConfigLoaded   = "config.loaded"
	TypeConfigReloaded = "config.reloaded"
	// TypeConfigUnloaded says that the process in the field "process" has stopped. If it went silent, another process
	// writes the event, and "last_seen" has its last heartbeat.
	TypeConfigUnloaded = "config.unloaded"
	// TypeConfigRetained lists the versions that retention deleted, in the field "versions".
	TypeConfigRetained = "config.retained"
)

// The event that lists the members of a Slack user group. Its stream is GroupPrefix and the group's configured name.
const (
	GroupPrefix      = "group/"
	TypeGroupChanged = "group.changed"
	// InactiveGroup stands for the people whose Slack account may not act. No configured group can have this name.
	InactiveGroup = "(inactive)"
)

// GroupMembers is the data of a [TypeGroupChanged] event.
type GroupMembers struct {
	// UserGroup is Slack's ID of the group, and Accounts are the IDs of its members, sorted.
	UserGroup string   `json:"usergroup,omitempty"`
	Accounts  []string `json:"accounts"`
	// People are the stored names of those who count as members, sorted.
	People []string `json:"people"`
	// SeenAt is when Slack was asked, if that showed other Accounts than before. Otherwise the event's time applies.
	SeenAt time.Time `json:"seen_at,omitzero"`
}

// VersionDigest names a version of the configuration. settings is its JSON, as [CanonicalJSON] encodes it.
func VersionDigest(settings []byte) string {
	sum := sha256.Sum256(append([]byte("countersign-config-version/v1\n"), settings...))
	return hex.EncodeToString(sum[:])
}

// historyCheck compares audit.config_history, audit.config_versions and audit.group_history with the service events. A nil
// *historyCheck checks nothing.
type historyCheck struct {
	readers map[string]*viewReader
	// stored has the versions that an event names, and that retention has not deleted since. last is the latest.
	stored map[string]bool
	last   string
	// unknown is set after a faulty event of the stream config, which may have named or deleted any version.
	unknown bool
}

func (h *historyCheck) event(x *parsedEvent, faulty bool) {
	if h == nil {
		return
	}
	key := rowKey{x.row.Stream, x.row.Seq}
	group, ofGroup := strings.CutPrefix(key.name, GroupPrefix)
	var members GroupMembers
	switch {
	case key.name == ConfigStream:
		h.configEvent(x, faulty)
	case !ofGroup:
	case faulty || json.Unmarshal(x.record.Data, &members) != nil:
		h.readers[groupHistoryView].skip(key)
	default:
		if members.SeenAt.IsZero() {
			members.SeenAt = x.record.At
		}
		h.readers[groupHistoryView].expect(key, viewRow{
			"group_name": group, "sequence": key.seq, "since": BundleTime(members.SeenAt), "slack_usergroup": orNull(members.UserGroup),
			"accounts": members.Accounts, "people": members.People,
		})
	}
}

func (h *historyCheck) configEvent(x *parsedEvent, faulty bool) {
	key := rowKey{x.row.Stream, x.row.Seq}
	var data struct {
		Version  string   `json:"version"`
		Policy   string   `json:"policy"`
		Versions []string `json:"versions"`
	}
	if faulty || json.Unmarshal(x.record.Data, &data) != nil {
		h.unknown = true
	}
	for _, version := range data.Versions {
		delete(h.stored, version)
	}
	switch {
	case h.unknown:
		h.readers[configHistoryView].skip(key)
	case data.Version != "" && data.Version != h.last:
		cause := "reload"
		if x.record.Type == TypeConfigLoaded {
			cause = "start"
		}
		h.readers[configHistoryView].expect(key, viewRow{
			"sequence": key.seq, "since": BundleTime(x.record.At), "version": data.Version, "cause": cause, "host": orNull(x.record.Actor.Name),
			"policy_digest": orNull(data.Policy),
		})
	}
	if data.Version != "" {
		h.stored[data.Version], h.last = true, data.Version
	}
}

// finish checks that each version is stored, and has the settings that its digest binds.
func (h *historyCheck) finish() {
	if h == nil {
		return
	}
	r := h.readers[configVersionsView]
	for row := r.peek(); row != nil; row = r.next() {
		var stated struct {
			Revision string `json:"revision"`
		}
		_ = json.Unmarshal(row.Columns["settings"], &stated) // settings of another form do not match their digest
		want := viewRow{"version": row.Key, "revision": orNull(stated.Revision), "settings": settingsOf(row.Key)}
		switch columns := want.differences(row.Columns); {
		case !h.stored[row.Key] && !h.unknown:
			r.unexpected(row)
		case slices.Contains(columns, "settings"):
			r.report(row.key(), "its settings were changed: they do not match the signed digest")
		case len(columns) > 0:
			r.report(row.key(), want.describe(row.Columns, columns))
		}
		delete(h.stored, row.Key)
	}
	if r.rows.failed || h.unknown {
		return
	}
	for _, version := range slices.Sorted(maps.Keys(h.stored)) {
		r.report(rowKey{name: version}, fmt.Sprintf("it is missing, and no %s event records its deletion", TypeConfigRetained))
	}
}

// settingsOf matches the settings that have this digest.
type settingsOf string

func (version settingsOf) matches(got json.RawMessage) bool {
	canonical, err := CanonicalJSON(got)
	return err == nil && VersionDigest(canonical) == string(version)
}
