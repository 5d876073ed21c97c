package policy

import (
	"regexp"
	"strconv"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/text/duration"
	"countersign/policy/yamlfile"
)

const (
	defaultOpen            = 10_000
	maxOpen                = 1_000_000
	maxExecuting           = 10_000
	maxSubmitting          = 10_000
	defaultWaiting         = 1000
	maxWaiting             = 100_000
	maxUpstreamConcurrency = 10_000
)

var ratePattern = regexp.MustCompile(`^([1-9][0-9]{0,6}) */ *([A-Za-z]+)$`)

// rate decodes a count per second, minute or hour.
func (d *decoder) rate(dst *Rate) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		if d.Word(&w)(n); w.Text == "" {
			return
		}
		m := ratePattern.FindStringSubmatch(w.Text)
		if m != nil {
			if per, ok := duration.Unit(m[2]); ok && per >= time.Second && per <= time.Hour {
				dst.N, _ = strconv.Atoi(m[1]) // at most seven digits
				dst.Per = per
				return
			}
		}
		d.Problem(w.At, "write 10/s, 100/m or 1000/h", "%s is not a rate", d.Label)
	}
}

// limits decodes what one caller may do.
func (d *decoder) limits(l *Limits) yamlfile.Field {
	return func(n ast.Node) {
		d.Object(n, "limits", yamlfile.Fields{
			"submit":     d.rate(&l.Submit),
			"read":       d.rate(&l.Read),
			"open":       d.Number(&l.Open, new(yamlfile.Pos), 1, maxOpen),
			"submitting": d.Number(&l.Submitting, new(yamlfile.Pos), 1, maxSubmitting),
			"executing":  d.Number(&l.Executing, new(yamlfile.Pos), 1, maxExecuting),
			"waiting":    d.Number(&l.Waiting, new(yamlfile.Pos), 1, maxWaiting),
		})
	}
}

func (d *decoder) breaker(b *Breaker) yamlfile.Field {
	return func(n ast.Node) {
		d.Object(n, "breaker", yamlfile.Fields{
			"failures": d.Number(&b.Failures, new(yamlfile.Pos), 1, 1000),
			"within":   d.Duration(&b.Within, time.Second, time.Hour),
			"for":      d.Duration(&b.For, time.Second, time.Hour),
		}, "failures", "within", "for")
	}
}
