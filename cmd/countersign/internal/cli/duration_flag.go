package cli

import (
	"fmt"
	"reflect"
	"time"

	"github.com/alecthomas/kong"

	"countersign/internal/text/duration"
)

// parseDuration reads what the configuration takes, and Go's notation, which also allows a sign.
func parseDuration(text string) (time.Duration, bool) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, true
	}
	return duration.Parse(text)
}

// decodeDuration reads every flag of type time.Duration.
func decodeDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, ok := parseDuration(text)
	if !ok {
		return fmt.Errorf("%q is not a duration; write 90s, 15m, 24h or 7d", text)
	}
	target.SetInt(int64(d))
	return nil
}
