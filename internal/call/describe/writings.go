package describe

import (
	"slices"

	"countersign/approvals"
)

// The headings of the requester's texts. The last three are those of a run.
const (
	HeadingWhy            = "Why (from the requester): "
	HeadingOnBehalf       = "On behalf of (from the requester): "
	HeadingOnBehalfProved = "On behalf of (proved by the caller's token): "
	HeadingOnBehalfOwn    = "On behalf of (their own request): "
	HeadingResultTo       = "The result is sent to: "
	HeadingCommand        = "Command (stated by the requester): "
	HeadingFiles          = "Files (stated by the requester): "
	HeadingAttached       = "Attached text (from the requester): "
)

// HeadingDisclosure begins the one writing that is not the requester's own. It is among them, so that every screen has it.
const HeadingDisclosure = "The requester may get: "

// Writing is a text that the requester sent along with the call.
type Writing struct {
	Heading string

	text string
	keep charset
}

// Within returns the escaped text as far as it fits in room units. whole is false if it was cut.
func (w Writing) Within(room int) (text string, whole bool) {
	s := screen{room: room}
	s.write(w.text, w.keep)
	return s.out.String(), !s.full
}

// Writings returns the requester's non-empty texts.
func (s Subject) Writings() (all []Writing) {
	t := s.Ticket
	if s.isRun() {
		run, _ := ShownRun(t)
		all = []Writing{{HeadingCommand, run.Command, lines}, {HeadingFiles, run.Files, lines}, {HeadingAttached, run.Show, lines}}
	}
	behalf := Writing{HeadingOnBehalf, s.Directory.DisplayName(t.OnBehalfOf), oneLine}
	if t.Plan.Personal() {
		behalf.Heading = HeadingOnBehalfOwn
	} else if t.Plan.RequesterProof != nil {
		behalf.Heading = HeadingOnBehalfProved
	}
	all = append(all, Writing{HeadingWhy, t.Justification, lines}, behalf, Writing{HeadingDisclosure, Disclosure(t), oneLine})
	if t.Callback != nil && t.Callback.Payload != approvals.PayloadThin && !t.Plan.Sensitive {
		all = append(all, Writing{HeadingResultTo, t.Callback.Recorded().URL, asciiLine})
	}
	return slices.DeleteFunc(all, func(w Writing) bool { return w.text == "" })
}
