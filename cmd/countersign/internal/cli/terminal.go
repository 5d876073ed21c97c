package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/lmittmann/tint"

	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/termtext"
)

// writeBody writes a response body. A terminal gets it escaped; a file or pipe gets the exact bytes.
func writeBody(w io.Writer, body []byte) error {
	if file, ok := w.(*os.File); ok && term.IsTerminal(file) {
		body = []byte(termtext.Escape(string(body)))
		if len(body) > 0 && body[len(body)-1] != '\n' { // an error or a prompt follows
			body = append(body, '\n')
		}
	}
	_, err := w.Write(body)
	return err
}

func textLogOptions(level slog.Leveler, color bool) *tint.Options {
	return &tint.Options{Level: level, TimeFormat: time.TimeOnly, NoColor: !color, ReplaceAttr: escapeLogAttr}
}

// escapeLogAttr escapes the values of a text log. With colours on, tint passes escape sequences through.
func escapeLogAttr(_ []string, a slog.Attr) slog.Attr {
	if kind := a.Value.Kind(); kind != slog.KindString && kind != slog.KindAny {
		return a
	}
	text := fmt.Sprintf("%+v", a.Value.Any())
	if escaped := termtext.Escape(text); escaped != text {
		a.Value = slog.StringValue(escaped)
	}
	return a
}
