package callcheck

import (
	"strings"
	"unicode/utf8"
)

// ObjectKeys is the path option of an S3 upstream. The configuration cannot name it: it follows from the signing name.
const ObjectKeys = "object_keys"

// checkObjectKey checks the decoded path of an object store, which decodes a path once and gives no character in a key a
// meaning. Some S3-compatible servers do resolve dot segments, so a key may not climb out of its bucket.
func checkObjectKey(decoded string) error {
	switch {
	case !utf8.ValidString(decoded):
		return refuse("path is not UTF-8")
	case strings.ContainsRune(decoded, 0):
		return refuse("path has a NUL character")
	}
	_, key, _ := strings.Cut(decoded[1:], "/")
	if err := checkSegments(decoded[:len(decoded)-len(key)]); err != nil {
		return err
	}
	if climbs(key) || climbs(strings.ReplaceAll(key, `\`, "/")) {
		return refuse("path has a dot segment that leaves the bucket")
	}
	return nil
}

// climbs reports whether a relative path leaves its starting point, even if a server drops empty segments and
// ";parameters" first.
func climbs(path string) bool {
	depth := 0
	for segment := range strings.SplitSeq(path, "/") {
		switch name, _, _ := strings.Cut(segment, ";"); name {
		case "", ".":
		case "..":
			if depth--; depth < 0 {
				return true
			}
		default:
			depth++
		}
	}
	return false
}
