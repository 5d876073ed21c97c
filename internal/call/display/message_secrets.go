package display

import (
	"slices"
	"strings"

	"countersign/approvals"
)

// Secrets are the secrets of one ticket. Its methods mask them in texts that are not part of the ticket.
type Secrets struct {
	// Masks reports whether a value is masked that an approver must see. Sensitive means that the whole body is left out.
	Masks, Sensitive bool

	// values, cards and plain are those of the [finder].
	values, cards []string
	plain         map[string]bool
	// redacted are the secrets that the rule hides from everyone.
	redacted []string
	// unknown means that there may be more secrets than values.
	unknown bool
}

func (f *finder) found() Secrets {
	return Secrets{values: longestFirst(f.values), cards: f.cards, plain: f.plain, unknown: f.count > len(f.values)}
}

// longestFirst sorts secrets, because one can contain another.
func longestFirst(values []string) []string {
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) })
	return values
}

// With adds the secrets of another ticket.
func (found Secrets) With(other Secrets) Secrets {
	found.values, found.cards = longestFirst(slices.Concat(found.values, other.values)), slices.Concat(found.cards, other.cards)
	found.redacted, found.unknown = slices.Concat(found.redacted, other.redacted), found.unknown || other.unknown
	return found
}

// ForRequester returns the secrets to mask in what the requester wrote, which include the redacted ones. In an approver's text,
// such a mask would confirm a guess.
func (found Secrets) ForRequester() Secrets {
	found.values = longestFirst(slices.Concat(found.values, found.redacted))
	return found
}

// minQuoted is the length below which a secret counts only as a whole text, and probe the length by which a longer one is found.
const minQuoted, probe = 3, 12

// quotes reports whether a text has a secret, or its beginning.
func quotes(text, secret string) bool {
	if isShortNumber(secret) {
		return false
	}
	return text == secret || len(secret) >= minQuoted && strings.Contains(text, secret[:min(len(secret), probe)])
}

// Scrub masks the ticket's secrets wherever a text quotes them. If one was cut or changed, it masks the rest of the text.
func (found Secrets) Scrub(text string) string {
	if found.unknown && text != "" {
		return MaskMarker
	}
	text = apply(text, new(finder).inCommands(text))
	text = withoutCards(text, found.cards)
	for _, secret := range found.values {
		text = withoutCutStart(text, secret)
		if !quotes(text, secret) {
			continue
		}
		text = strings.ReplaceAll(text, secret, maskOf(secret, found.cards))
		if len(secret) > probe {
			if before, _, cut := strings.Cut(text, secret[:probe]); cut {
				text = before + MaskMarker
			}
		}
	}
	return text
}

// withoutCutStart masks the start of a secret that ends in an ellipsis, as in a title that was shortened.
func withoutCutStart(text, secret string) string {
	if !strings.Contains(text, ellipsis) {
		return text
	}
	for n := min(len(secret)-1, probe); n >= minQuoted; n-- {
		text = strings.ReplaceAll(text, secret[:n]+ellipsis, MaskMarker)
	}
	return text
}

const ellipsis = "…"

// Field is [Secrets.Scrub] for a labelled value. A short number is masked if the label names a secret, or if no other field of
// the call has that number.
func (found Secrets) Field(label, value string) string {
	if !isShortNumber(value) || !slices.Contains(found.values, value) {
		return found.Scrub(value)
	}
	if seemsSecret(label, value) || !found.plain[value] {
		return MaskMarker
	}
	return value
}

// Question masks a question and its answer.
func (found Secrets) Question(q approvals.Question) approvals.Question {
	q.Text, q.Answer = found.Scrub(q.Text), found.ForRequester().Scrub(q.Answer)
	return q
}

// summary masks a summary, which may be nil.
func (found Secrets) summary(s *approvals.Summary) *approvals.Summary {
	return changed(s, func(s *approvals.Summary) {
		showsSecret := slices.ContainsFunc(s.Shows, func(path []string) bool { return seemsSecret(strings.Join(path, "."), "any") })
		s.Title, s.Fields = found.Scrub(s.Title), slices.Clone(s.Fields)
		for _, secret := range found.values {
			if showsSecret && isShortNumber(secret) && !found.plain[secret] {
				s.Title = strings.ReplaceAll(s.Title, secret, MaskMarker)
			}
		}
		for i, field := range s.Fields {
			s.Fields[i].Value = found.Field(field.Label, field.Value)
		}
	})
}

// Pins masks the secrets among the pinned values of a standing approval. It leaves out the values of a sensitive body.
func (found Secrets) Pins(pins []approvals.PinnedValue) []approvals.PinnedValue {
	pins = slices.Clone(pins)
	for i, pin := range pins {
		part, _, _ := strings.Cut(pin.Field, ".")
		if found.Sensitive && !slices.Contains([]string{"vars", "path", "query", "headers"}, part) {
			pins[i].Value = ""
		} else {
			pins[i].Value = found.Changes([]approvals.FieldChange{{Name: pin.Field, New: pin.Value}})[0].New
		}
	}
	return pins
}
