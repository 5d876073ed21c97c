package display

import (
	"regexp"
	"strings"
)

var (
	cardName = regexp.MustCompile(`(?i)(card|cc)[^a-z]{0,2}(number|num|no)\]?$|(^|[^a-z])pan\]?$`)
	// vagueName matches a field that can have a card's number, or another long one.
	vagueName  = regexp.MustCompile(`(?i)^(number|num|cc)$|card\]?$`)
	cardDigits = regexp.MustCompile(`^[2-6](?:[ -]?\d){12,18}$`)
)

// isCardNumber reports whether a field has the number of a payment card. Under a vague name, it must have a valid
// check digit.
func isCardNumber(name, value string) bool {
	const shortest, longest = 13, 37
	if len(value) < shortest || len(value) > longest || !cardDigits.MatchString(value) {
		return false
	}
	return cardName.MatchString(name) || vagueName.MatchString(name) && passesLuhn(digitsOf(value))
}

var separators = strings.NewReplacer(" ", "", "-", "")

func digitsOf(value string) string { return separators.Replace(value) }

func passesLuhn(digits string) bool {
	sum := 0
	for i := range len(digits) {
		digit := int(digits[len(digits)-1-i] - '0')
		if i%2 == 1 {
			digit = digit*2%10 + digit*2/10
		}
		sum += digit
	}
	return sum%10 == 0
}

// lastFour masks a card's number.
func lastFour(value string) string {
	digits := digitsOf(value)
	return MaskMarker + digits[len(digits)-4:]
}

// withoutCards masks the numbers of cards in a text, however their digits are grouped.
func withoutCards(text string, cards []string) string {
	if len(cards) == 0 {
		return text
	}
	ungrouped := digitsOf(text)
	for _, card := range cards {
		if digits := digitsOf(card); strings.Contains(ungrouped, digits) {
			anyGrouping := strings.Join(strings.Split(digits, ""), "[ -]?")
			text = regexp.MustCompile(anyGrouping).ReplaceAllLiteralString(text, lastFour(card))
		}
	}
	return text
}

// isShortNumber reports whether a secret is so short that other values often have its digits, as with a card's
// security code. To mask those would hide an amount, and give the secret away.
func isShortNumber(value string) bool {
	return value != "" && len(value) <= 3 && strings.Trim(value, "0123456789") == ""
}
