package audit_test

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

func TestParseRecordReportsTheFirstError(t *testing.T) {
	t.Parallel()
	good := audit.Record{KeyID: "k", Stream: "a"}.Canon()
	sized := func(n, size int) []byte { return field(t, good, n, func([]byte) []byte { return make([]byte, size) }) }
	for why, canon := range map[string][]byte{
		"truncated": good[:8+len("countersign-audit-event/v2")+7],
		"a field is longer than the remaining data": good[:9],
		"a signed event names no key":               sized(1, 0),
		"a number is not 8 bytes long":              sized(3, 9),
		"a hash is not 32 bytes long":               sized(4, 31),
		"bytes after the last field":                append(slices.Clone(good), 0),
	} {
		_, err := audit.ParseRecord(canon)
		require.EqualError(t, err, "parse canonical event: "+why)
		_, _, err = audit.Parse(canon)
		require.EqualError(t, err, "parse canonical event: "+why)
	}
	_, err := audit.ParseRecord(sized(0, 0))
	require.EqualError(t, err, `unknown audit schema ""`)
	_, _, err = audit.Parse(good)
	require.EqualError(t, err, "parse canonical event: unexpected end of JSON input", "an empty field is one")
}

func TestRecordFieldIsBounded(t *testing.T) {
	t.Parallel()
	head, canon := audit.Record{}.Canon(), make([]byte, 17<<20)
	copy(canon, head)
	for size, ok := range map[uint64]bool{16 << 20: true, 16<<20 + 1: false} {
		binary.BigEndian.PutUint64(canon[len(head)-8:], size)
		_, err := audit.ParseRecord(canon[:uint64(len(head))+size])
		require.Equal(t, ok, err == nil, size)
	}
}

func TestCanonicalJSONIsUnique(t *testing.T) {
	t.Parallel()
	for want, v := range map[string]any{
		`{}`: nil,
		`{"a":[[],9007199254740993],"b":{"c":1.0},"d":null}`: json.RawMessage(`{"b": {"c": 1.0}, "a": [[], 9007199254740993], "d": null}`),
		"\"\ufffd\"": "\xff",
	} {
		require.Equal(t, want, string(must(audit.CanonicalJSON(v))))
		require.NoError(t, audit.Record{Data: []byte(want)}.CheckData())
		require.NoError(t, audit.Unambiguous([]byte(want)))
	}
}

func TestAmbiguousOrInvalidJSONIsRejected(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{`, `1 2`, `{"a":1,"a":1}`, `[{"a":1,"a":1}]`, `{"b":{"a":1,"a":1}}`} {
		require.EqualError(t, audit.Unambiguous([]byte(text)), "this is not a single JSON document, or it has a duplicate key", text)
		require.ErrorContains(t, audit.Record{Data: []byte(text)}.CheckData(), "write as JSON", text)
		_, err := audit.PlanHash(json.RawMessage(text))
		require.ErrorContains(t, err, "write as JSON", text)
	}
}

func TestUnencodableDataIsNotSigned(t *testing.T) {
	t.Parallel()
	var cause *json.MarshalerError
	e := approvals.Event{Data: approvals.Data{ExecuteBy: &unwritable}}
	_, err := audit.Canon(e, audit.Hash{})
	require.ErrorAs(t, err, &cause)
	_, err = audit.Seal(e, audit.Hash{}, signer)
	require.ErrorAs(t, err, &cause)
	_, err = audit.SealRecord(audit.Record{}, unwritable, signer)
	require.ErrorAs(t, err, &cause)
	_, err = audit.Receipt{At: unwritable}.SignHeader(signer, "")
	require.ErrorAs(t, err, &cause)
}
