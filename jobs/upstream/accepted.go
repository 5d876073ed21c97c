package upstream

import (
	"slices"
	"time"

	"countersign/internal/egress"
	"countersign/jobs/upstream/upstreamauth"
	"countersign/policy"
)

// credentialID has an upstream's settings, and the secrets that an attempt used. It is nil if they are unknown.
type credentialID []egress.Secret

func credentialOf(u policy.Upstream, up egress.Upstream) (id credentialID) {
	for _, text := range append(upstreamauth.Identity(u.Auth, up.Auth), u.Digest, u.Certificate.Reveal()) {
		id = append(id, egress.NewSecret(text))
	}
	for _, c := range up.Credentials {
		id = append(id, c.Value)
	}
	return id
}

// acceptance is a success of an approved call.
type acceptance struct {
	credential credentialID
	began      time.Time
}

// NoteSuccess remembers that an approved call has succeeded with its credential.
func (s *Sender) NoteSuccess(c *Call, began time.Time) {
	if c.credential != nil && !s.Accepts(c, began) {
		s.accepted.Store(c.Upstream.Name, acceptance{credential: c.credential, began: began})
	}
}

// Accepts reports whether this process has had a success with the credential of c's last attempt, on an approved call that
// began after the given time.
func (s *Sender) Accepts(c *Call, after time.Time) bool {
	stored, _ := s.accepted.Load(c.Upstream.Name)
	last, ok := stored.(acceptance)
	return ok && slices.EqualFunc(last.credential, c.credential, egress.Secret.Equal) && last.began.After(after)
}
