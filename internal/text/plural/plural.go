// Package plural writes counts and lists in English.
package plural

import (
	"strconv"
	"strings"
)

// Count returns a number with its noun, such as "1 call" or "2,000 calls".
func Count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return Number(n) + " " + many
}

// Number returns a number with commas between its thousands.
func Number(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Names joins names with commas. It says how many it leaves out after the first most, and returns "none" for no names.
func Names(names []string, most int) string {
	switch {
	case len(names) == 0:
		return "none"
	case len(names) > most:
		return strings.Join(names[:most], ", ") + " and " + Number(len(names)-most) + " more"
	}
	return strings.Join(names, ", ")
}

// People joins the names of people with commas, and leaves out the commas within a name. People choose their names in
// Slack, and one name must not read as two.
func People(names []string) string {
	var out []string
	for _, name := range names {
		out = append(out, withoutCommas.Replace(name))
	}
	return strings.Join(out, ", ")
}

var withoutCommas = strings.NewReplacer(", ", " ", ",", " ")

// Decimal puts commas between the thousands of a decimal number, such as "-1234.50".
func Decimal(number string) string {
	whole, _, _ := strings.Cut(number, ".")
	for i := len(whole) - 3; i > 0 && number[i-1] != '-'; i -= 3 {
		number = number[:i] + "," + number[i:]
	}
	return number
}
