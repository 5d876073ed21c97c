package ticketlist

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/policy"
)

// ReportNames returns the sorted names in the reports of a configuration's rules.
func ReportNames(config *policy.Config) (names []string) {
	for _, rule := range config.Rules {
		names = slices.AppendSeq(names, maps.Keys(rule.Report))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// hasReported reports whether a ticket's report has a value.
func hasReported(t approvals.Ticket, wanted string) bool {
	for _, value := range story.ReportOf(t) {
		if value != nil && fmt.Sprint(value) == wanted {
			return true
		}
	}
	return false
}

// reportHead and reportCells return the report columns of a line. Each cell begins with a comma.
func reportHead(names []string) string {
	var b strings.Builder
	for _, name := range names {
		b.WriteString("," + text("report."+name))
	}
	return b.String()
}

func reportCells(report map[string]any, names []string) string {
	var b strings.Builder
	for _, name := range names {
		b.WriteString("," + reportCell(report[name]))
	}
	return b.String()
}

func reportCell(value any) string {
	switch value := value.(type) {
	case bool:
		return strconv.FormatBool(value)
	case string: // a report stores a number as its text
		if isNumber(value) {
			return value
		}
		return text(value)
	}
	return ""
}

var decimal = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?$`)

// maxDigits is the precision of a spreadsheet.
const maxDigits = 15

// isNumber reports whether a spreadsheet reads a text as a number without loss. It would drop the zeros of 0042, and round
// a long id.
func isNumber(s string) bool {
	if !decimal.MatchString(s) {
		return false
	}
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(s, "-"), ".")
	digits := strings.TrimLeft(whole+strings.TrimRight(fraction, "0"), "0")
	return len(digits) <= maxDigits
}
