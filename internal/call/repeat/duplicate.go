package repeat

import (
	"bytes"
	"encoding/json/jsontext"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/display"
)

// Digests are what is compared to tell approvers that two tickets have the same call. They are not stored, and join no
// requests.
type Digests struct {
	// Exact covers the caller and the call's [Identity].
	Exact [32]byte
	// Loose is the call's [DuplicateDigest]. It is zero if that covers a hidden value, because a match would confirm a guess of it.
	Loose [32]byte
	// Shown is that digest without the hidden values, and Hiding covers the redactions. Shown is zero for a
	// run and under a sensitive rule.
	Shown, Hiding [32]byte
	// Account covers the headers that select an account, as people see them.
	Account [32]byte
}

// DigestsOf returns the digests of a ticket, which must include its call's headers and body.
func DigestsOf(t approvals.Ticket, preset string) Digests {
	identity := Identify(approvals.Submission{Call: t.Call}, preset).Digest
	d := Digests{Exact: Hash(t.Caller, string(identity[:]))}
	call := t.Call
	t.Call.Headers = slices.DeleteFunc(slices.Clone(t.Call.Headers), func(h approvals.Header) bool {
		return !callcheck.Selector(h.Name) && !strings.EqualFold(h.Name, "Content-Type") // an Idempotency-Key is hidden, but not compared
	})
	masked := display.Mask(t)
	d.Hiding = Hash(slices.Sorted(slices.Values(t.Plan.Redact))...)
	d.Account = accountDigest(masked.HeaderTexts())
	switch {
	case t.Plan.Run != nil, t.Plan.Sensitive:
	case masked.HidesAny():
		shown, _ := display.NewRedaction(t.Plan.Redact).Call(call)
		d.Shown = DuplicateDigest(shown, preset)
	default:
		d.Loose = DuplicateDigest(call, preset)
		d.Shown = d.Loose
	}
	return d
}

func accountDigest(headers []approvals.Header) [32]byte {
	var parts []string
	for _, h := range headers {
		if callcheck.SelectsAccount(h.Name) {
			parts = append(parts, callcheck.Normalize(h.Name)+":"+strings.ToLower(h.Value))
		}
	}
	slices.Sort(parts)
	return Hash(parts...)
}

// Uncompared reports whether hidden values leave open if two tickets have the same call. They do not if the same redactions
// show a difference.
func (d Digests) Uncompared(other Digests) bool {
	known := d.Shown != [32]byte{} && other.Shown != [32]byte{}
	hides := d.Loose == [32]byte{} || other.Loose == [32]byte{}
	return known && hides && !d.Same(other) && (d.Hiding != other.Hiding || d.Shown == other.Shown)
}

// OtherAccount reports whether two calls are known to select different accounts.
func (d Digests) OtherAccount(other Digests) bool {
	return d.Account != other.Account && d.Account != [32]byte{} && other.Account != [32]byte{}
}

// Same reports whether two tickets have the same call.
func (d Digests) Same(other Digests) bool {
	return d.Exact == other.Exact || d.Loose == other.Loose && d.Loose != [32]byte{}
}

// DuplicateDigest is the same for calls that an upstream would read alike. It ignores the spelling of the path, of JSON, of
// a query and of a form. Of the headers, it covers only those that are a [callcheck.Selector].
func DuplicateDigest(call approvals.Call, preset string) [32]byte {
	body := jsontext.Value(call.Body).Clone()
	isJSON := body.Format(jsontext.ReorderRawObjects(true)) == nil
	if isJSON {
		call.Body = withPlainNumbers(body)
	}
	if preset == "aws" {
		if without, token := withoutClientToken(call); sdkToken.MatchString(token) {
			call = without
		}
	}
	if !isJSON && callcheck.MediaType(call.Headers) == "application/x-www-form-urlencoded" {
		call.Body = []byte(plainFields(string(call.Body)))
	}
	call.Path = PlainPath(call.Path)
	call.Query = plainFields(call.Query)
	call.Headers = slices.DeleteFunc(slices.Clone(call.Headers), func(h approvals.Header) bool {
		return !callcheck.Selector(h.Name) && boundaryOf(h) == ""
	})
	return Identify(approvals.Submission{Call: call}, "").Digest
}

// plainFields decodes a query or a form, and encodes it sorted by name. The values of one name keep their order.
func plainFields(encoded string) string {
	fields, err := url.ParseQuery(encoded)
	if err != nil {
		return encoded
	}
	return fields.Encode()
}

// withPlainNumbers replaces each number of valid JSON by its [plainNumber].
func withPlainNumbers(text []byte) []byte {
	dec := jsontext.NewDecoder(bytes.NewBuffer(text))
	out := make([]byte, 0, len(text))
	var copied int64
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return append(out, text[copied:]...)
		}
		if token.Kind() == '0' {
			number := token.String()
			out = append(out, text[copied:dec.InputOffset()-int64(len(number))]...)
			out = append(out, plainNumber(number)...)
			copied = dec.InputOffset()
		}
	}
}

// plainNumber returns a text that is equal for JSON numbers with the same exact value, such as 12.5, 12.50 and 1.25e1.
func plainNumber(number string) string {
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(number), "e")
	power, err := strconv.ParseInt(exponent, 10, 32)
	if hasExponent && err != nil {
		return number
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "-0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return "0"
	}
	power += int64(len(digits) - len(significant) - len(fraction))
	if number[0] == '-' {
		significant = "-" + significant
	}
	return significant + "e" + strconv.FormatInt(power, 10)
}
