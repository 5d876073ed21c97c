package api

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"countersign/api/problem"
)

// fields are the names in the parameter fields, in the order of the response. Nil means the whole ticket.
type fields []string

const (
	resultField, resultOmittedField = "result", "result_omitted"
	// maxFields bounds the parameter, in bytes.
	maxFields = 2000
)

var (
	listedFields = jsonNames[TicketSummary]()
	ticketFields = append(jsonNames[TicketDetails](), resultField, resultOmittedField, voteField)
	// bodyFields are the fields of a person's ticket that can have a part of the call's body.
	bodyFields = []string{"call", "summary", "warnings", "minor_warnings", "remarks", "grant", "grant_offer"}
)

// jsonNames returns the names of a struct's fields in JSON.
func jsonNames[T any]() (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// parseFields reads the parameter. known is listedFields or ticketFields.
func parseFields(text string, known []string) (out fields, _ error) {
	if len(text) > maxFields {
		return nil, problem.BadParameter("fields", "fields is longer than %d bytes", maxFields)
	}
	for _, name := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		switch {
		case !slices.Contains(known, name):
			return nil, unknownField(name, known)
		case slices.Contains(out, name), name == resultOmittedField:
		case name == "id":
			out = slices.Insert(out, 0, name)
		case name == resultField:
			out = append(out, resultField, resultOmittedField)
		default:
			out = append(out, name)
		}
	}
	if text != "" && out == nil {
		return nil, problem.BadParameter("fields", "fields must name a field, as in fields=id,state; result_omitted comes with result")
	}
	return out, nil
}

func unknownField(name string, known []string) error {
	quoted := problem.Quote(name)
	if slices.Contains(ticketFields, name) {
		return problem.BadParameter("fields", "a list has no field %s; read it from each ticket", quoted)
	}
	if parent, _, nested := strings.Cut(name, "."); nested && slices.Contains(known, parent) {
		return problem.BadParameter("fields", "fields takes only whole fields, not %s; name %q", quoted, parent)
	}
	if near := problem.Nearest(name, known); near != "" {
		return problem.BadParameter("fields", "a ticket has no field %s (did you mean %q?)", quoted, near)
	}
	return problem.BadParameter("fields", "a ticket has no field %s; /docs lists its fields", quoted)
}

// showBody reports whether a person's ticket can have a part of the call's body.
func (f fields) showBody() bool {
	return f == nil || slices.ContainsFunc(f, func(name string) bool { return slices.Contains(bodyFields, name) })
}

func (f fields) haveResult() bool { return slices.Contains(f, resultField) }

// of returns the named fields of a ticket as JSON. A field that the whole ticket omits is omitted here too.
func (f fields) of(ticket any) (json.RawMessage, error) {
	whole, err := json.Marshal(ticket)
	if err != nil {
		return nil, err
	}
	var values map[string]json.RawMessage
	if err := json.Unmarshal(whole, &values); err != nil {
		return nil, err
	}
	var members []string
	for _, name := range f {
		if value, has := values[name]; has {
			members = append(members, fmt.Sprintf("%q:%s", name, value))
		}
	}
	return json.RawMessage("{" + strings.Join(members, ",") + "}"), nil
}

// ofList returns a page whose items have only the named fields.
func (f fields) ofList(list TicketList) (_ any, err error) {
	if f == nil {
		return list, nil
	}
	items := make([]json.RawMessage, len(list.Items))
	for i, item := range list.Items {
		items[i], err = f.of(item)
		if err != nil {
			return nil, err
		}
	}
	return struct {
		TicketList
		Items []json.RawMessage `json:"items"`
	}{list, items}, nil
}

// fieldsMark separates the entity tag of a whole ticket from the hash of some fields.
const fieldsMark = "~"

// tag returns the entity tag of the named fields. It differs from that of other fields, so that a client which asks for more
// gets no 304.
func (f fields) tag(whole string) string {
	if f == nil {
		return whole
	}
	sum := sha256.Sum256([]byte(strings.Join(f, ",")))
	return fmt.Sprintf(`%s%s%x"`, strings.TrimSuffix(whole, `"`), fieldsMark, sum[:6])
}

// wholeTag reverses [fields.tag].
func wholeTag(tag string) string {
	if whole, _, limited := strings.Cut(tag, fieldsMark); limited {
		return whole + `"`
	}
	return tag
}

// known reads If-None-Match. It returns the tags of whole tickets or pages of which the client has the named fields.
func (f fields) known(header string) (etags, error) {
	known, err := parseETags("If-None-Match", header)
	var tags []string
	for _, tag := range known.tags {
		if whole := wholeTag(tag); f.tag(whole) == tag {
			tags = append(tags, whole)
		}
	}
	known.tags = tags
	return known, err
}
