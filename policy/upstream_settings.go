package policy

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

// upstreamSettings are the parts of an upstream's digest that change neither what is sent, nor where, nor as whom.
// The field names and their order are part of the digest.
type upstreamSettings struct {
	Methods         []string
	Timeout         time.Duration
	Idempotent      bool
	MaxResponse     int64
	Success         []StatusRange
	RequestHeaders  []string
	ResponseHeaders []string
	// Fields added later are omitted when unset, so that stored digests stay valid.
	Preset, ErrorFormat                  string   `json:",omitempty"`
	KeyFrom, IgnoreHeaders, Paths, Hosts []string `json:",omitempty"`
	KeyHeader                            string   `json:",omitempty"`
}

func (u Upstream) settings() upstreamSettings {
	if u.digestSettings != nil {
		return *u.digestSettings
	}
	s := upstreamSettings{
		Methods: sorted(u.Methods), Timeout: u.Timeout, Idempotent: u.Idempotent, MaxResponse: u.MaxResponseBytes,
		Success: slices.Clone(u.Success), RequestHeaders: sorted(u.RequestHeaders), ResponseHeaders: sorted(u.ResponseHeaders),
		Preset: u.Preset, ErrorFormat: u.ErrorFormat, KeyHeader: u.KeyHeader,
		KeyFrom: sorted(u.KeyFrom), IgnoreHeaders: sorted(u.IgnoreHeaders), Paths: sorted(u.Paths), Hosts: sorted(u.Hosts),
	}
	if u.responseHeadersOmitted && slices.Equal(u.ResponseHeaders, defaultResponseHeaders) {
		s.ResponseHeaders = sorted(digestResponseHeaders)
	}
	slices.SortFunc(s.Success, func(a, b StatusRange) int { return cmp.Or(a.From-b.From, a.To-b.To) })
	return s
}

// Settings returns the settings that may change while tickets wait, encoded for [Upstream.CompatibleDigests].
// They contain no address and no secret.
func (u Upstream) Settings() string {
	text, err := json.Marshal(u.settings())
	if err != nil {
		panic(err) // strings and numbers always encode
	}
	return string(text)
}

// CompatibleDigests returns the digests that this upstream would have with each of the earlier [Upstream.Settings].
// A ticket bound to one of them is sent to the same address with the same credentials, so it stays valid.
//
// The digests are computed from the current address and credentials, so the input need not be trusted. Settings that
// allowed repeating a call are skipped once the upstream is not idempotent, or reads keys in another header: their
// tickets could be sent twice.
func (u Upstream) CompatibleDigests(earlier []string) []string {
	// The first release recorded no settings. Assume the likeliest difference for its tickets.
	unrecorded := u.settings()
	unrecorded.Timeout = defaultTimeout
	digests := []string{u.Digest, u.digestWith(unrecorded)}
	for _, text := range earlier {
		var s upstreamSettings
		if json.Unmarshal([]byte(text), &s) != nil {
			continue
		}
		readsSameKeys := u.Idempotent && u.KeyHeader == s.KeyHeader
		if readsSameKeys || !s.Idempotent {
			digests = append(digests, u.digestWith(s))
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
