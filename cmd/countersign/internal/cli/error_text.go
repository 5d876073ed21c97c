package cli

import (
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
)

var (
	// apiRequest matches how the client names the request that failed.
	apiRequest = regexp.MustCompile(`\b(GET|POST) /v1/\S*: `)
	ticketPath = regexp.MustCompile(`^/v1/(?:tickets|runs)/(tkt_[0-9a-z]{26})`)
)

// forReader shortens the text of an error for a terminal: it says what happened, and what to run next. A script, which may
// search for the error's code, gets the text unchanged.
func forReader(w io.Writer, err error, text string) string {
	if file, ok := w.(*os.File); !ok || !term.IsTerminal(file) {
		return text
	}
	return plainError(err, text)
}

func plainError(err error, text string) string {
	text = apiRequest.ReplaceAllString(text, "")
	problem, ok := errors.AsType[*client.ProblemError](err)
	if !ok || problem.Code == "" {
		return text
	}
	shown := *problem
	if shown.Status < http.StatusInternalServerError {
		shown.RequestID = ""
	}
	_, words, _ := strings.Cut(shown.Error(), "): ") // after the code and the status
	text = strings.Replace(text, term.Line(problem.Error()), term.Line(words), 1)
	if step := nextStep(problem); step != "" {
		text = strings.TrimSuffix(text, ".") + ".\n" + step
	}
	return text
}

// nextStep names the command that helps after a refusal, or returns "".
func nextStep(problem *client.ProblemError) string {
	ticket := ticketPath.FindStringSubmatch(problem.Instance)
	switch {
	case problem.Status >= http.StatusInternalServerError:
		return "Try again. If it keeps failing, an operator should run: countersign doctor"
	case problem.Status == http.StatusUnauthorized:
		return ""
	case problem.Status == http.StatusNotFound && strings.HasPrefix(problem.Instance, "/v1/tickets/"):
		return "To list the tickets that your key may see, run: countersign tickets"
	case ticket != nil:
		return "To see the ticket, run: countersign tickets " + ticket[1]
	}
	return ""
}
