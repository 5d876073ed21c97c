package cel

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"countersign/internal/call/display"
	"countersign/internal/text/plural"
)

const (
	errMinorUnits = inputError("money() needs a whole number of minor units; money_major() takes major units")
	errMajorUnits = inputError("money_major() needs a number")
	errCurrency   = inputError("money() needs a three-letter currency code")
	errDigits     = inputError("money() takes 0 to 18 decimal places")
	errDate       = inputError("date() needs an RFC 3339 time, a date, or Unix seconds")
	errCount      = inputError("count() needs a whole number, a list or an object")
)

// examples show a valid call of each function.
var examples = map[string]string{
	"money":       "money(body.amount, 'EUR') for cents, or money_major(body.amount, 'EUR') for euros",
	"money_major": "money_major(body.amount, 'EUR')", "date": "date(body.at)", "count": "count(body.items, 'item')",
}

// formatFunctions declares money, money_major, date and count. places returns the digits of a currency's minor unit.
func formatFunctions(places func(currency string) int64) []cel.EnvOption {
	money := func(args []ref.Val) (string, error) { return formatMoney(args, places) }
	overload := func(id string, format func([]ref.Val) (string, error), more ...*cel.Type) cel.FunctionOpt {
		return cel.Overload(id, append([]*cel.Type{cel.DynType}, more...), cel.StringType, cel.FunctionBinding(func(args ...ref.Val) ref.Val {
			for _, arg := range args {
				if text, ok := arg.(types.String); ok && strings.Trim(string(text), `"`) == display.Marker {
					return types.String(display.Marker)
				}
			}
			text, err := format(args)
			if err != nil {
				return types.WrapErr(err)
			}
			return types.String(text)
		}))
	}
	return []cel.EnvOption{
		cel.Function("money", overload("money_code", money, cel.StringType), overload("money_digits", money, cel.StringType, cel.IntType)),
		cel.Function("money_major", overload("money_major_code", formatMajor, cel.StringType)),
		cel.Function("date", overload("date_utc", date)),
		cel.Function("count", overload("count_bare", count), overload("count_noun", count, cel.StringType),
			overload("count_nouns", count, cel.StringType, cel.StringType)),
	}
}

var currencyPattern = regexp.MustCompile(`^[A-Za-z]{3}$`)

// decimalPlaces returns the digits of a currency's minor unit in ISO 4217. The tables of x/text are not used: they say
// how amounts are usually displayed, which for some currencies is a hundred times off.
func decimalPlaces(code string) int64 {
	switch code {
	case "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "UYI", "VND", "VUV", "XAF", "XOF", "XPF":
		return 0
	case "BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND":
		return 3
	case "CLF", "UYW":
		return 4
	}
	return 2
}

// stripeDecimalPlaces follows https://docs.stripe.com/currencies.
func stripeDecimalPlaces(code string) int64 {
	switch code {
	case "MGA":
		return 0
	case "ISK", "UGX":
		return 2
	}
	return decimalPlaces(code)
}

// formatMoney formats an amount in minor units, such as "9,900.00 EUR".
func formatMoney(args []ref.Val, placesOf func(currency string) int64) (string, error) {
	amount, ok := wholeNumber(args[0])
	if !ok {
		return "", errMinorUnits
	}
	code, _ := args[1].Value().(string)
	if !currencyPattern.MatchString(code) {
		return "", errCurrency
	}
	code = strings.ToUpper(code)
	places := placesOf(code)
	if len(args) > 2 {
		if places, ok = wholeNumber(args[2]); !ok || places < 0 || places > 18 {
			return "", errDigits
		}
	}
	scale := new(big.Int).Exp(big.NewInt(10), big.NewInt(places), nil)
	return plural.Decimal(new(big.Rat).SetFrac(big.NewInt(amount), scale).FloatString(int(places))) + " " + code, nil
}

var decimalPattern = regexp.MustCompile(`^-?(0|[1-9]\d{0,17})(\.\d{1,18})?$`)

// formatMajor formats an amount in major units. It has at least the currency's decimal places, and is never rounded.
func formatMajor(args []ref.Val) (string, error) {
	amount, err := scalarText(args[0])
	if err != nil || !decimalPattern.MatchString(amount) {
		return "", errMajorUnits
	}
	code, _ := args[1].Value().(string)
	if !currencyPattern.MatchString(code) {
		return "", errCurrency
	}
	code = strings.ToUpper(code)
	exact, _ := new(big.Rat).SetString(amount)
	digits, _ := exact.FloatPrec()
	return plural.Decimal(exact.FloatString(max(digits, int(decimalPlaces(code))))) + " " + code, nil
}

// wholeNumber accepts an integer, a double without a fraction, and the digits that a form carries. It refuses leading
// zeros, which some servers read as octal.
func wholeNumber(v ref.Val) (int64, bool) {
	switch v := v.(type) {
	case types.Int:
		return int64(v), true
	case types.Double:
		return int64(v), math.Abs(float64(v)) < maxExactInteger && float64(v) == math.Trunc(float64(v))
	case types.String:
		n, err := strconv.ParseInt(string(v), 10, 64)
		return n, err == nil && strconv.FormatInt(n, 10) == string(v)
	}
	return 0, false
}

// lastSecond is the end of the year 9999. A larger number is probably in milliseconds.
const lastSecond = 253_402_300_799

// date formats a time in UTC. A date without a time stays as it is.
func date(args []ref.Val) (string, error) {
	if seconds, ok := wholeNumber(args[0]); ok && seconds >= 0 && seconds <= lastSecond {
		return formatTime(time.Unix(seconds, 0)), nil
	}
	switch v := args[0].Value().(type) {
	case time.Time:
		return formatTime(v), nil
	case string:
		if t, err := time.Parse(time.RFC3339, v); err == nil {
			return formatTime(t), nil
		}
		if t, err := time.Parse(time.DateOnly, v); err == nil {
			return t.Format("2 Jan 2006"), nil
		}
	}
	return "", errDate
}

// formatTime omits the seconds only if they are zero.
func formatTime(t time.Time) string {
	if t.Second() == 0 && t.Nanosecond() == 0 {
		return t.UTC().Format("2 Jan 2006 15:04 UTC")
	}
	return t.UTC().Format("2 Jan 2006 15:04:05.999999999 UTC")
}

// count formats a number, or the size of a list or an object, with an optional noun: "1,200 items".
func count(args []ref.Val) (string, error) {
	v := args[0]
	if sized, ok := v.(traits.Sizer); ok && v.Type() != types.StringType {
		v = sized.Size()
	}
	n, ok := wholeNumber(v)
	if !ok {
		return "", errCount
	}
	text := plural.Decimal(strconv.FormatInt(n, 10))
	if len(args) == 1 {
		return text, nil
	}
	noun, _ := args[1].Value().(string)
	switch {
	case n == 1:
	case len(args) > 2:
		noun, _ = args[2].Value().(string)
	default:
		noun += "s"
	}
	return text + " " + noun, nil
}

// checkCurrencies reports literal currencies that money() would refuse.
func (c *Condition) checkCurrencies() []Fault {
	ch := checker{Condition: c}
	celast.PreOrderVisit(c.tree.Expr(), celast.NewExprVisitor(func(e celast.Expr) {
		if call := e.AsCall(); isMoneyCall(call) {
			if code, literal := literalText(call.Args()[1]); literal && !currencyPattern.MatchString(code) {
				ch.fault(call.Args()[1], `write a code such as "EUR"`, string(errCurrency))
			}
		}
	}))
	return ch.faults
}
