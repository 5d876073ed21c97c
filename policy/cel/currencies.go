package cel

import (
	"slices"
	"strings"
)

// centCurrencies are the codes of ISO 4217 whose minor unit is a hundredth.
const centCurrencies = `AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BMD BND BOB BRL BSD BTN BWP BYN BZD CAD CDF CHF CNY COP
	CRC CUP CVE CZK DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GTQ GYD HKD HNL HTG HUF IDR ILS INR IRR JMD KES KGS KHR KPW
	KYD KZT LAK LBP LKR LRD LSL MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD PAB PEN PGK PHP PKR PLN
	QAR RON RSD RUB SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP STN SVC SYP SZL THB TJS TMT TOP TRY TTD TWD TZS UAH USD UYU UZS VED VES
	WST XCD XCG YER ZAR ZMW ZWG`

// KnownCurrency reports whether an upper-case code is in ISO 4217.
func KnownCurrency(code string) bool {
	return decimalPlaces(code) != 2 || slices.Contains(strings.Fields(centCurrencies), code)
}
