package phrase

import (
	"fmt"
	"strings"

	"countersign/internal/text/typo"
)

// DidYouMean returns a hint naming the known word closest to a mistaken one, "" when none
// is close.
func DidYouMean(word string, known []string) string {
	best, most := "", 1+len(word)/3
	for _, k := range known {
		if d := typo.Distance(strings.ToLower(word), strings.ToLower(k)); d <= most && (best == "" || d < most) {
			best, most = k, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf("did you mean %q?", best)
}
