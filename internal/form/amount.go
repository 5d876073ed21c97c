package form

import (
	"math/big"
	"regexp"
	"strings"
)

// currencySigns has the signs that people type with an amount.
var currencySigns = map[string]string{"EUR": "€", "USD": "$", "CAD": "$", "AUD": "$", "GBP": "£", "JPY": "¥", "INR": "₹"}

// plainSigns gives the spaces and apostrophes between thousands one spelling, and the minus sign another.
var plainSigns = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2009", " ", "'", " ", "’", " ", "−", "-")

var (
	// unclearAmount is a thousand in one country, and one in another.
	unclearAmount = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
	// The whole part has no separators, or groups of three. India has groups of two before the last.
	pointAmount = regexp.MustCompile(`^(\d*|[1-9]\d{0,2}(?: \d{3})+|[1-9]\d{0,2}(?:,\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3})(?:\.(\d+))?$`)
	commaAmount = regexp.MustCompile(`^(\d*|[1-9]\d{0,2}(?: \d{3})+|[1-9]\d{0,2}(?:\.\d{3})+)(?:,(\d+))?$`)
	notDigit    = regexp.MustCompile(`\D`)
)

// parseAmount reads a number with a decimal point or a decimal comma, and with or without separators between thousands.
func (f Field) parseAmount(entered string) (*big.Rat, error) {
	text := strings.ToUpper(plainSigns.Replace(entered))
	for _, unit := range []string{f.Currency, currencySigns[f.Currency]} {
		text = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(text, unit), unit))
	}
	sign := ""
	if strings.HasPrefix(text, "-") || strings.HasPrefix(text, "+") {
		sign, text = text[:1], text[1:]
	}
	// In these two cases, English notation is the only likely reading.
	thousands, thousandths := f.Decimals == 0 && strings.Contains(text, ","), f.Decimals >= 3 && strings.Contains(text, ".")
	if unclearAmount.MatchString(text) && !thousands && !thousandths {
		whole, fraction := text[:len(text)-4], strings.TrimRight(text[len(text)-3:], "0")
		small := strings.TrimSuffix(whole+"."+fraction, ".")
		if len(fraction) > f.Decimals { // it would be refused too
			return nil, mistake("%s can be read in two ways. Type thousands without a separator, as in %s.", text, notDigit.ReplaceAllString(text, ""))
		}
		return nil, mistake("%s can be read in two ways. Type %s or %s.", text, small, notDigit.ReplaceAllString(text, ""))
	}
	parts := pointAmount.FindStringSubmatch(text)
	if parts == nil {
		parts = commaAmount.FindStringSubmatch(text)
	}
	switch {
	case text != "" && parts != nil:
		amount, _ := new(big.Rat).SetString(sign + "0" + notDigit.ReplaceAllString(parts[1], "") + "." + parts[2] + "0")
		return amount, nil
	case f.Decimals == 0:
		return nil, mistake("Enter a whole number, such as 1200.")
	}
	return nil, mistake("Enter an amount in %s, such as 1200.50.", f.Currency)
}
