package api

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/approvals"
)

// HaltCalls stops all upstream calls.
func (o operations) HaltCalls(c echo.Context) error { return o.switchCalls(c, true) }

// ResumeCalls ends a halt.
func (o operations) ResumeCalls(c echo.Context) error { return o.switchCalls(c, false) }

func (o operations) switchCalls(c echo.Context, halt bool) error {
	ctx, x := requestOf(c)
	if !x.IsOperator() {
		return problem.New(problem.NotOperator, "only operators can halt and resume calls")
	}
	var body CancelRequest
	if err := bindOptional(c, &body); err != nil {
		return err
	}
	why, change := strings.TrimSpace(body.Reason), o.resume
	if halt {
		change = o.halt
	}
	switch {
	case halt && why == "", utf8.RuneCountInString(why) > approvals.MaxComment, strings.Contains(why, "\x00"):
		return &approvals.Error{Code: approvals.CodeInvalid, Message: "give a reason of at most 1,000 characters"}
	case change == nil:
		return problem.New(problem.Unavailable, "this server has no kill switch")
	}
	if err := change(ctx, x.Actor(), why); err != nil {
		return problem.New(problem.Unavailable, "the change could not be confirmed, and may or may not be in effect; try again").RetryAfter(time.Second).Because(err)
	}
	return privateResponse(KillSwitch{Halted: halt}).write(c.Response())
}
