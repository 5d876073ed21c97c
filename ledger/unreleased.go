package ledger

import "countersign/internal/unreleased"

type unreleasedMethods = unreleased.Methods[*unreleasedSigner]

var _ = Signer{}.unreleasedMethods // only other packages use the field, which the linter cannot see

// unreleasedSigner has the methods of a Signer that only this module can call.
type unreleasedSigner struct{ signer *Signer }

// Wrap is for [unreleased.Of].
func (*unreleasedSigner) Wrap(s *Signer) *unreleasedSigner { return &unreleasedSigner{s} }

// Failing reports whether this signer's last round failed without stopping calls. The log's status does not show that,
// because another signer overwrites it.
func (u *unreleasedSigner) Failing() bool { return u.signer.failing.Load() }
