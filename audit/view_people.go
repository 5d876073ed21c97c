package audit

import (
	"encoding/json"
	"strings"
)

// The event that says who a Slack account is. Its stream is NamePrefix and the stored name, such as name/slack:U0123ABCD.
const (
	NamePrefix = "name/"
	TypeNamed  = "person.named"
)

// PersonName is the data of a [TypeNamed] event.
type PersonName struct {
	// Name is the account's name in Slack.
	Name string `json:"name"`
	// ListedAs is the person in the configuration whom the account belongs to, or "".
	ListedAs string `json:"listed_as,omitempty"`
}

// peopleRows are the rows of audit.people, by person. A nil row is not checked.
type peopleRows map[string]viewRow

// add applies a service event. The latest name of a person replaces the earlier ones.
func (p peopleRows) add(x *parsedEvent, faulty bool) {
	person, named := strings.CutPrefix(x.row.Stream, NamePrefix)
	if !named {
		return
	}
	var n PersonName
	if faulty || json.Unmarshal(x.record.Data, &n) != nil {
		p[person] = nil
		return
	}
	p[person] = viewRow{"person": person, "name": n.Name, "listed_as": orNull(n.ListedAs), "since": BundleTime(x.record.At)}
}
