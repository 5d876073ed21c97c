package callcheck

import "slices"

// PathOptions says what the paths of one upstream may contain beyond what [Path] accepts. The zero value adds nothing.
type PathOptions struct {
	// BaseURL allows the empty path, which calls the base URL without a trailing slash.
	BaseURL bool
	// EncodedSlash allows %2F, and EncodedDot allows %2E.
	EncodedSlash, EncodedDot bool
	// EmptySegment allows //, except at the start.
	EmptySegment bool
	// Pipe allows an unencoded |.
	Pipe bool
	// Semicolon allows ; and %3B.
	Semicolon bool
	// ExactRouting says that the upstream selects the operation before it decodes the path.
	ExactRouting bool
	// ObjectKeys allows any S3 key after the first segment.
	ObjectKeys bool
}

// PathOptionNames lists the options as the configuration names them.
func PathOptionNames() []string {
	return []string{"base_url", "empty_segment", "encoded_dot", "encoded_slash", "exact_routing", "pipe", "semicolon"}
}

// ParsePathOptions converts names of [PathOptionNames], and [ObjectKeys].
func ParsePathOptions(names []string) PathOptions {
	return PathOptions{
		EncodedSlash: slices.Contains(names, "encoded_slash"), EncodedDot: slices.Contains(names, "encoded_dot"),
		EmptySegment: slices.Contains(names, "empty_segment"), Pipe: slices.Contains(names, "pipe"),
		Semicolon: slices.Contains(names, "semicolon"), ExactRouting: slices.Contains(names, "exact_routing"),
		BaseURL: slices.Contains(names, "base_url"), ObjectKeys: slices.Contains(names, ObjectKeys),
	}
}

func (o PathOptions) allowsPlain(c byte) bool { return c == '|' && o.Pipe || c == ';' && o.Semicolon }

func (o PathOptions) allowsEncoded(c byte) bool {
	return c == '/' && o.EncodedSlash || c == '.' && o.EncodedDot || c == ';' && o.Semicolon || o.ObjectKeys && !isUnreserved(c)
}
