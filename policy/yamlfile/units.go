package yamlfile

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/text/duration"
)

// Duration decodes a time between two limits, such as 90s, 15m, 24h or 7d.
func (d *Decoder) Duration(dst *time.Duration, low, high time.Duration) Field {
	const hint = "write 90s, 15m, 24h or 7d"
	return func(n ast.Node) {
		text, ok := d.TextOf(n)
		if !ok {
			return
		}
		v, ok := duration.Parse(text)
		_, unitless := parseWhole(text)
		switch {
		case !ok && unitless:
			d.Problem(d.At(n), hint, "%s needs a unit", d.Label)
		case !ok:
			d.Problem(d.At(n), hint, "%s is not a duration", d.Label)
		case v < low || v > high:
			d.Problem(d.At(n), "", "%s must be between %s and %s", d.Label, duration.AsConfigured(low), duration.AsConfigured(high))
		default:
			*dst = v
		}
	}
}

// Size decodes a number of bytes between two limits: 65536, 512KiB, 1MiB.
func (d *Decoder) Size(dst *int64, low, high int64) Field {
	const hint = "write 65536, 512KiB or 1MiB"
	return func(n ast.Node) {
		switch n.(type) {
		case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode:
		default:
			d.WrongType(n, d.Label+" must be a size in bytes")
			return
		}
		v, ok := parseSize(n.GetToken().Value)
		switch {
		case !ok && decimalSize.MatchString(n.GetToken().Value):
			d.Problem(d.At(n), hint, "the unit of %s could be a power of 1000 or of 1024", d.Label)
		case !ok:
			d.Problem(d.At(n), hint, "%s is not a size in bytes", d.Label)
		case v < low || v > high:
			d.Problem(d.At(n), "", "%s must be between %s and %s", d.Label, FormatSize(low), FormatSize(high))
		default:
			*dst = v
		}
	}
}

var (
	binarySize  = regexp.MustCompile(`(?i)^([0-9]+(?:\.[0-9]+)?) *([kmg])ib?$`)
	decimalSize = regexp.MustCompile(`(?i)^[0-9.]+ *[kmg]b?$`)
)

func parseSize(text string) (int64, bool) {
	m := binarySize.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		v, ok := parseWhole(strings.TrimSpace(strings.TrimSuffix(text, "B")))
		return int64(v), ok
	}
	v, err := strconv.ParseFloat(m[1], 64)
	v = math.Ldexp(v, 10*(1+strings.Index("kmg", strings.ToLower(m[2]))))
	return int64(min(v, math.MaxInt32)), err == nil && v == math.Trunc(v)
}

// FormatSize formats a number of bytes as a configuration writes it.
func FormatSize(v int64) string {
	switch {
	case v >= 1<<20 && v%(1<<20) == 0:
		return fmt.Sprintf("%dMiB", v>>20)
	case v >= 1<<10 && v%(1<<10) == 0:
		return fmt.Sprintf("%dKiB", v>>10)
	}
	return strconv.FormatInt(v, 10)
}

// wholeForm excludes 1.000, which is a thousand in many countries.
var wholeForm = regexp.MustCompile(`^[0-9][0-9_]*(\.0)?$|^[0-9](\.[0-9]+)?[eE]\+?[0-9]+$`)

// parseWhole reads a whole number, also as tools write it that treat every number as a float:
// 2.0, or Helm's 1.048576e+06. A huge one comes back as a value beyond every limit.
func parseWhole(text string) (int, bool) {
	v, err := strconv.ParseFloat(strings.ReplaceAll(text, "_", ""), 64)
	if !wholeForm.MatchString(text) || err != nil || v != math.Trunc(v) {
		return 0, false
	}
	return int(min(v, math.MaxInt32)), true
}
