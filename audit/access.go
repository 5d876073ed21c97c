package audit

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// AccessPrefix starts the name of every stream of access records. The rest sorts by time, as a ticket's ID does.
const AccessPrefix = "acc_"

// The fields of the three types below are in the order of their JSON names, so that encoding/json writes the canonical
// form.

// AccessData is the data of an event in an access stream. One event covers a batch of calls.
type AccessData struct {
	// Calls are about to be sent.
	Calls []AccessRecord `json:"calls"`
	// Results belong to calls in earlier events of the same stream. The key is "SEQ.INDEX": the number of the event, and
	// the index in its Calls.
	Results map[string]AccessResult `json:"results"`
}

// AccessRecord describes a call that a rule allowed without a ticket.
type AccessRecord struct {
	Caller        string            `json:"caller"`
	Justification string            `json:"justification,omitempty"`
	Metadata      map[string]string `json:"metadata,omitempty"`
	Method        string            `json:"method"`
	OnBehalfOf    string            `json:"on_behalf_of,omitempty"`
	Path          string            `json:"path"`
	PolicyDigest  string            `json:"policy"`
	Query         string            `json:"query,omitempty"`
	// Ref names the key or the account that the caller used.
	Ref      string `json:"ref,omitempty"`
	Rule     string `json:"rule"`
	Upstream string `json:"upstream"`
}

// AccessResult is the upstream's status, or the reason why there is none.
type AccessResult struct {
	Error      string `json:"error,omitempty"`
	DurationMS int64  `json:"ms"`
	Status     int    `json:"status,omitempty"`
}

func isAccess(stream string) bool { return strings.HasPrefix(stream, AccessPrefix) }

// accessTrail collects the events of one access stream, because a call's result comes in a later event.
type accessTrail struct {
	events  []accessEvent
	results map[string]AccessResult
	// faulty means that an event is missing or invalid, so the rows of the stream cannot be checked.
	faulty bool
}

type accessEvent struct {
	seq   int64
	at    time.Time
	calls []AccessRecord
}

// add collects an event. The first result for a call counts, as in the view.
func (a *accessTrail) add(x *parsedEvent, faulty bool) {
	var data AccessData
	if faulty || json.Unmarshal(x.record.Data, &data) != nil {
		a.faulty, data = true, AccessData{}
	}
	a.events = append(a.events, accessEvent{x.row.Seq, x.record.At, data.Calls})
	if a.results == nil {
		a.results = make(map[string]AccessResult)
	}
	for key, result := range data.Results {
		if _, known := a.results[key]; !known {
			a.results[key] = result
		}
	}
}

// accessStream checks the rows of audit.access after the last event of a stream.
func (c *viewCheck) accessStream(t *trail) {
	if c == nil {
		return
	}
	a, reader := c.access, c.readers[accessView]
	c.access = accessTrail{}
	for _, e := range a.events {
		key := rowKey{t.stream, e.seq}
		if a.faulty {
			reader.skip(key)
			continue
		}
		c.v.report.AccessRecords += int64(len(e.calls))
		reader.expect(key, e.viewRows(t.stream, a.results)...)
	}
}

// viewRows returns the event's rows in audit.access.
func (e accessEvent) viewRows(stream string, results map[string]AccessResult) []viewRow {
	rows := make([]viewRow, len(e.calls))
	for i, call := range e.calls {
		key := fmt.Sprintf("%d.%d", e.seq, i)
		result, ended := results[key]
		rows[i] = viewRow{
			"record": stream + "." + key, "at": BundleTime(e.at), "stream": stream, "sequence": e.seq,
			"caller": call.Caller, "credential": orNull(call.Ref), "on_behalf_of": orNull(call.OnBehalfOf),
			"upstream": call.Upstream, "method": call.Method, "path": call.Path, "rule": call.Rule, "policy_digest": call.PolicyDigest,
			"justification": orNull(call.Justification), "metadata": call.Metadata,
			"status": orNull(result.Status), "error": orNull(result.Error), "duration": nil,
		}
		if ended {
			rows[i]["duration"] = result.DurationMS * 1000
		}
	}
	return rows
}
