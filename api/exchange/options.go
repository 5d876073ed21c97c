package exchange

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/api/strictjson"
	"countersign/approvals"
	"countersign/internal/text/shorten"
)

// OnBehalfOf is the header that names the requester.
const OnBehalfOf = "Countersign-On-Behalf-Of"

// asyncHeader is how a client of the proxy asks for a ticket.
const asyncHeader = "Countersign-Async"

// IsAsync reports whether a client of the proxy understands tickets, so that its request need not be held.
func IsAsync(h http.Header) bool {
	return strings.EqualFold(strings.TrimSpace(h.Get(asyncHeader)), "true")
}

// IsOwn reports whether a header is in Countersign's namespace. Such headers are never forwarded in either direction.
// An underscore counts as a hyphen, because some servers treat them alike.
func IsOwn(name string) bool {
	return strings.HasPrefix(strings.ToLower(strings.ReplaceAll(name, "_", "-")), "countersign-")
}

// optionHeaders parse the Countersign-* request headers into the fields of a submit. Text is UTF-8 or Latin-1. UTF-8 may be
// percent-encoded, because many clients cannot send bytes above 0x7E. A percent sign is always written %25.
var optionHeaders = map[string]func(options *gate.Options, value string) error{
	"Countersign-Justification": func(w *gate.Options, v string) (err error) {
		w.Justification, err = percentDecode(v)
		return err
	},
	OnBehalfOf: func(w *gate.Options, v string) error {
		person, err := percentDecode(v)
		w.OnBehalfOf = &person
		return err
	},
	asyncHeader: func(_ *gate.Options, v string) error {
		if !strings.EqualFold(v, "true") && !strings.EqualFold(v, "false") {
			return errors.New("must be true or false")
		}
		return nil
	},
	"Countersign-Supersedes": func(w *gate.Options, v string) error {
		w.Supersedes = v
		return nil
	},
	"Countersign-Metadata": func(w *gate.Options, v string) error {
		_, err := strictjson.Decode([]byte(v), &w.Metadata)
		return metadataError(err)
	},
	"Countersign-Callback-Url": func(w *gate.Options, v string) error {
		ensureCallback(w).URL = v
		return nil
	},
	"Countersign-Callback-Events": func(w *gate.Options, v string) error {
		for name := range strings.SplitSeq(v, ",") {
			ensureCallback(w).Events = append(ensureCallback(w).Events, approvals.EventType(strings.TrimSpace(name)))
		}
		if n := len(approvals.CallbackEvents()); len(w.Callback.Events) > n {
			return fmt.Errorf("names more than %d events", n)
		}
		return nil
	},
}

func ensureCallback(w *gate.Options) *gate.Callback {
	if w.Callback == nil {
		w.Callback = &gate.Callback{}
	}
	return w.Callback
}

// ReadOptions reads the Countersign-* headers. One that is unknown, repeated, empty or malformed is refused, because
// the client relies on it.
func ReadOptions(h http.Header) (gate.Options, error) {
	var options gate.Options
	var items []problem.Item
	for name, values := range h {
		if !IsOwn(name) {
			continue
		}
		if err := readOption(&options, name, values); err != nil {
			items = append(items, problem.Item{Header: shorten.Bytes(name, 64), Detail: err.Error()})
		}
	}
	if options.Callback != nil && options.Callback.URL == "" && len(items) == 0 {
		items = append(items, problem.Item{Header: "Countersign-Callback-Events", Detail: "requires Countersign-Callback-Url"})
	}
	if len(items) == 0 {
		return options, nil
	}
	slices.SortFunc(items, func(a, b problem.Item) int { return strings.Compare(a.Header, b.Header) })
	return gate.Options{}, problem.List(problem.InvalidHeader, items[:min(len(items), problem.MaxItems)])
}

func readOption(options *gate.Options, name string, values []string) error {
	read, known := optionHeaders[name]
	switch {
	case !known:
		return unknownOption(name)
	case len(values) != 1:
		return errors.New("is given more than once")
	case strings.TrimSpace(values[0]) == "":
		return errors.New("is empty; leave it out")
	}
	value := values[0]
	if !utf8.ValidString(value) { // fetch and Python's http.client send Latin-1
		value, _ = charmap.ISO8859_1.NewDecoder().String(value) // every byte is a character
	}
	return read(options, strings.TrimSpace(value))
}

func unknownOption(name string) error {
	var known []string
	for k := range optionHeaders {
		known = append(known, k)
	}
	slices.Sort(known)
	if near := nearestFold(name, known); near != "" {
		return errors.New("is not a Countersign header (did you mean " + near + "?)")
	}
	return errors.New("is not a Countersign header; use one of: " + strings.Join(known, ", "))
}

func nearestFold(name string, known []string) string {
	lower := make([]string, 0, len(known))
	for _, k := range known {
		lower = append(lower, strings.ToLower(k))
	}
	if i := slices.Index(lower, problem.Nearest(name, lower)); i >= 0 {
		return known[i]
	}
	return ""
}

func percentDecode(value string) (string, error) {
	text, err := url.PathUnescape(value)
	switch {
	case err != nil:
		return "", errors.New("has a percent sign that is not part of an escape; write it as %25")
	case !utf8.ValidString(text):
		return "", errors.New("is not valid UTF-8 once it is decoded; percent-encode the bytes of UTF-8, as in %C3%BC for ü")
	}
	return text, nil
}

// metadataError rewords a JSON decoding failure for the Countersign-Metadata header.
func metadataError(err error) error {
	f, ok := errors.AsType[*problem.Error](err)
	if !ok {
		return err
	}
	if len(f.Items) > 0 && f.Items[0].Pointer != "#" {
		return errors.New("must be a JSON object of strings: " + f.Items[0].Pointer + " " + f.Items[0].Detail)
	}
	return errors.New("must be a JSON object of strings: " + f.Detail)
}
