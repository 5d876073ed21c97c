package phrase

// NameSet holds the configured names of one kind, for lookups and suggestions.
type NameSet struct {
	List []string
	Has  map[string]bool
	// hints caches suggestions, because each one scans the list.
	hints map[string]string
}

// maxHints bounds the distinct unknown names of one kind that get a suggestion.
const maxHints = 200

// NewNameSet indexes a list of names.
func NewNameSet(names []string) *NameSet {
	s := &NameSet{List: names, Has: make(map[string]bool, len(names)), hints: make(map[string]string)}
	for _, name := range names {
		s.Has[name] = true
	}
	return s
}

// Suggest returns a hint that names the closest known name, or "".
func (s *NameSet) Suggest(unknown string) string {
	hint, cached := s.hints[unknown]
	if !cached && len(s.hints) < maxHints {
		hint = DidYouMean(unknown, s.List)
		s.hints[unknown] = hint
	}
	return hint
}
