package api

import (
	"bytes"
	"encoding/json"
	"html/template"
	"net/http"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/api/reference"
	"countersign/approvals/outcome"
)

// problemHelp is the text of a problem's help page.
type problemHelp struct{ meaning, advice string }

// retryAdvice is the advice for temporary problems.
const retryAdvice = "Wait as long as Retry-After says and send the same request again, with the same Idempotency-Key."

// problemTexts holds the help pages for the problems of requests and of tickets.
var problemTexts = map[string]problemHelp{
	problem.BadRequest:           {"The request is not valid HTTP, or a parameter cannot be parsed.", "Correct the request. Nothing was done."},
	problem.MalformedJSON:        {"The body has a syntax error, a duplicate name, invalid UTF-8, trailing data or too much nesting.", "Correct the body. The Idempotency-Key can be reused."},
	problem.InvalidBody:          {"A field of the body is unknown, missing or of the wrong type.", "Compare the body with the schema in /openapi.yaml. The errors field lists each mistake."},
	problem.InvalidParameter:     {"A query parameter is unknown, repeated, empty or malformed.", "Correct the parameter that the errors field names."},
	problem.InvalidHeader:        {"A header is malformed, or is an unknown Countersign-* header.", "Correct the header that the errors field names."},
	problem.KeyMissing:           {"The request has no Idempotency-Key, so a retry could not be told from a new call.", "Generate a random key for each call, and send the same key when you retry it."},
	problem.KeyInvalid:           {"The Idempotency-Key is empty, too long, repeated or has invalid characters.", "Use 1 to 255 printable ASCII characters, such as a UUID."},
	problem.BadPageToken:         {"The page token was not issued for this list, or the filters have changed.", "Start the list again without a page token."},
	problem.Unauthenticated:      {"The request has no valid key or token.", "Send the key as Authorization: Bearer …. Check whether it has expired, was removed or is restricted to other networks."},
	problem.UpstreamNotAllowed:   {"The upstream does not exist, or this caller may not use it.", "Use an upstream from the allowed field, or ask an operator for access."},
	problem.UpstreamMethod:       {"The upstream or the key does not allow that method.", "Use a method from the allowed field."},
	problem.ScopeMissing:         {"The key is valid but lacks the scope for this operation.", "Use a key that has the scope named in the detail."},
	problem.NotACaller:           {"Only callers can submit and cancel. The request used a personal key or token.", "Use a caller's key (csk_…)."},
	problem.NotAPerson:           {"Only people can decide, ask and resolve. The request used a caller's key.", "Use a personal key (csp_…) or a token of the identity provider."},
	problem.NotRequester:         {"Only the caller's owners and the person it acts for can do that.", "Ask one of them."},
	problem.NotOperator:          {"Only operators can do that.", "Ask an operator."},
	problem.CallerNotOpen:        {"Only a caller, its owners and operators can explain its calls.", "Name a caller that you own."},
	problem.SelfApproval:         {"You count as the requester of this call, so you cannot decide on it.", "Ask another person to decide."},
	problem.NotApprover:          {"You are not an approver of the ticket's current stage.", "The ticket's waiting_for field lists the approvers."},
	problem.Away:                 {"You are marked as away, so your delegate decides.", "Ask the delegate, or end the absence with /approvals away or in the configuration."},
	problem.Denied:               {"An approver or a rule denied the call. It was not sent" + unlessRestored, "Read the ticket's decisions. To ask again, submit a new ticket."},
	problem.NotFound:             {"The resource does not exist, or you may not see it.", "Check the URL, and that the ticket is yours."},
	problem.Gone:                 {"The ticket is past its retention period. The fields state and took_effect say how it ended.", "Read results before the period ends. Auditors can still read the events."},
	problem.MethodNotAllowed:     {"The path exists but does not allow that method.", "Use a method from the Allow header."},
	problem.NotAcceptable:        {"No available media type matches the Accept header.", "Leave Accept out, or add application/json."},
	problem.KeyInProgress:        {"The first request with this Idempotency-Key is still running.", retryAdvice},
	problem.AlreadyFinal:         {"The ticket has ended and cannot be changed.", "Read the ticket. Submit a new one if you still want the call."},
	problem.NoResult:             {"The ticket has no upstream response.", "Read the ticket's state and error for the reason."},
	problem.Cancelled:            {"The caller or a person cancelled the ticket, or superseded it. The call was not sent" + unlessRestored, "Submit again if you still want the call."},
	problem.BindingViolation:     {"The request, its upstream or the policy changed after approval. Nothing was sent" + unlessRestored, "Submit again to get a new approval."},
	problem.CallFailed:           {"The call was not sent, because of a problem in the request or in Countersign.", "Read the detail or the ticket's error for the reason."},
	problem.UpstreamUnreachable:  {"Several attempts to connect to the upstream failed. Nothing was sent.", "Submit the call again when the upstream is back. That is safe."},
	problem.AnswerTruncated:      {"The call was sent, but the upstream's response was too large or broke off.", "Do not repeat the call. Read the stored part at the ticket's result."},
	problem.OutcomeUnknown:       {"The call may have been sent, and no response arrived. It may have taken effect.", "Check the upstream before you repeat it. An operator can record the real outcome."},
	problem.Conflict:             {"The current state of the ticket, endpoint or delivery does not allow that.", "Read the detail and the current state before you try again."},
	problem.Expired:              {"A deadline passed before the call was decided or started. It was not sent" + unlessRestored, "Submit again if you still want the call."},
	problem.AlreadyDecided:       {"You have already decided, and each person counts once.", "No action is needed."},
	problem.NotNeeded:            {"Your approver sets already have enough approvals.", "The ticket's waiting_for field lists who still has to decide."},
	problem.NeededLater:          {"Your approval is needed in a later stage, and each person counts once.", "Approve when the ticket reaches that stage."},
	problem.AssuranceRequired:    {"The rule requires an approval signed with a passkey.", "Approve on the ticket's page in the console."},
	problem.Stale:                {"The decision is for a stage that is over.", "Read the ticket again."},
	problem.DigestMismatch:       {"The digest in the decision is not the ticket's.", "Read the ticket again and send its digest."},
	problem.Shredded:             {"An operator has permanently destroyed the ticket's request and response.", "The ticket and its events still show what was decided and done."},
	problem.PreconditionFailed:   {"The ticket is not at the version in If-Match.", "Read the ticket again; its ETag is the version."},
	problem.BodyTooLarge:         {"The body is over the size limit.", "Send a smaller body, or ask an operator to raise server.max_body."},
	problem.UnsupportedMediaType: {"The body must be application/json in UTF-8, without a Content-Encoding.", "Set Content-Type: application/json and do not compress the body."},
	problem.ValidationFailed:     {"A value is well-formed but breaks a limit or a rule.", "Correct the value that the errors field names."},
	problem.CallInvalid:          {"The call's path, query, headers or body cannot be sent as given. Countersign never normalizes a call, so that exactly the approved call is sent.", "Correct what the errors field names."},
	problem.CallbackRefused:      {"The callback URL is malformed, or not under a callback origin of this caller.", "Use a URL under a configured origin. Origins are compared by scheme, host and port."},
	problem.CallbackUnverified:   {"The callback endpoint has not answered its challenge.", "Make the receiver answer endpoint.verification with the challenge, then submit again. POST /v1/callback-endpoints/{id}/verify repeats the challenge."},
	problem.EndpointDisabled:     {"The callback endpoint was disabled, on request or because it kept failing. Its pending deliveries are kept.", "Fix the receiver, call POST /v1/callback-endpoints/{id}/enable, and try again."},
	problem.CommentRequired:      {"The rule requires a comment with that decision.", "Give a reason in the comment field."},
	problem.PlanUnsatisfiable:    {"A rule matches, but no set of people can satisfy it. No ticket was opened.", "Show the detail to the policy's maintainer. POST /v1/explain lists who could approve."},
	problem.DuplicateCall:        {"A rule with unique found the same values on another ticket, which waits, is in doubt or took effect.", "Read the duplicate field. The values are free again once that ticket's took_effect is no."},
	problem.KeyReused:            {"The Idempotency-Key was already used with a different request, or before the caller was renamed. Or its ticket was shredded, or ended more than 24 hours ago.", "Read the ticket named in the detail. If it is the call you mean, follow it or resend the original request. Use a new key only for a second call: both may be sent."},
	problem.QuotaExceeded:        {"A quota is exceeded. The violated-policies field names it.", retryAdvice},
	problem.Internal:             {"Countersign hit an internal error.", "Report it with the request_id. With an Idempotency-Key, it is safe to retry."},
	problem.Overloaded:           {"The service has too many requests. Nothing was done.", retryAdvice},
	problem.Unavailable:          {"The database or an identity provider cannot be reached, or the request timed out.", retryAdvice},
	problem.NotSent:              {"A proxied write without an idempotency key could not be sent at once, so its ticket was cancelled.", retryAdvice},
	problem.NotReady:             {"The service is starting, or shutting down.", retryAdvice},

	outcome.DeniedByPolicy:    {"A rule denies this call, or no rule allows it. It was not sent.", "POST /v1/explain shows the rule and the reason."},
	outcome.ApprovalStale:     {"The call was not started before its approval expired. It was not sent" + unlessRestored, "Submit again if you still want the call."},
	outcome.ApprovalWithdrawn: {"An approver lost the right to approve. Either the rule ends the ticket in that case, or the approval returned too late. The call was not sent" + unlessRestored, "Submit again to get new approvals."},
	outcome.PolicyTightened:   {"The policy became stricter, and the rule ends the ticket in that case. The call was not sent" + unlessRestored, "Submit again under the current policy."},
	outcome.Superseded:        {"The caller replaced this ticket with another. The call was not sent" + unlessRestored, "The ticket's superseded_by field names the new one."},
	outcome.ResolvedAsFailed:  {"The outcome was unknown, and an operator found that the call failed.", "The ticket's events have the operator's reason."},
	outcome.RunFailed:         {"The command of a run exited with a status other than 0, as its caller reported.", "Read the command's output. To try again, ask for a new run."},
	outcome.RunIncomplete:     {"The command of a run exited with 0, but the gate had accepted calls from it that were never sent, or that waited for another attempt.", "Check which of its calls were sent. Have the command wait for each call, and ask for a new run."},
	outcome.RunEnded:          {"The run was stopped, reached a limit or became invalid before its command exited.", "Check which of its calls were sent, and ask for a new run."},
	outcome.RunLost:           {"The process that started a run reported no exit status. The command may have done some or all of its work.", "Check what it did before you ask for a new run."},
	outcome.UpstreamError:     {"The upstream gave a response that does not count as success.", "Read it at the ticket's result. If may_have_been_made is true, check the upstream before you repeat the call."},
	outcome.RequestInvalid:    {"The request breaks a rule of the upstream or of HTTP. Nothing was sent.", "Correct the call and submit it again."},
	outcome.NoResponse:        {"The request was sent, and no response arrived. The call may have taken effect.", "Check the upstream before you repeat it."},
	outcome.WorkerLost:        {"The process that sent the call died before it recorded a response. The call may have taken effect.", "Check the upstream before you repeat it."},
	outcome.TraceLost:         {"The database was restored to an earlier point, and the call may have been sent or cancelled after that point. It is not sent now.", "If the outcome is unknown, check the upstream. Then submit the call again if you still need it."},
	outcome.ToolChanged:       {"The MCP server changed or removed the tool after the call was submitted. Nothing was sent.", "List the tools again, and make a new call."},
	outcome.NoCredential:      {"The upstream's credential could not be obtained. Nothing was sent.", "Ask an operator to check the log. It is safe to submit the call again."},
}

// problemTitle returns the title for the problem code of a request or a ticket.
func problemTitle(code string) string {
	if kind, known := problem.Kinds[code]; known {
		return kind.Title
	}
	if slices.Contains(doubtCodes, code) {
		return doubtTitle
	}
	return titleOf(code)
}

// problemPage serves the page that a problem's type URI points to. It reveals nothing about tickets and needs no key.
func (s *Server) problemPage(c echo.Context) error {
	code := strings.ReplaceAll(c.Param("code"), "-", "_")
	text, known := problemTexts[code]
	if !known || strings.Contains(c.Param("code"), "_") {
		return problem.New(problem.NotFound, "there is no such problem type")
	}
	page := ProblemPage{
		Type: "/problems/" + c.Param("code"), Code: code, Title: problemTitle(code),
		Status: problem.Kinds[code].Status, Meaning: text.meaning, Advice: text.advice,
	}
	c.Response().Header().Set("Vary", "Accept")
	accept := c.Request().Header.Get("Accept")
	if accept != "" && !accepts(accept, "text", "html") && accepts(accept, "application", "json") {
		return writePage(c, "application/json", func(b *bytes.Buffer) error { return json.NewEncoder(b).Encode(page) })
	}
	return writePage(c, "text/html; charset=utf-8", func(b *bytes.Buffer) error { return problemTemplate.Execute(b, page) })
}

// Docs serves openapi.yaml as a page. It needs no key.
func (operations) Docs(c echo.Context) error {
	page, err := reference.Page()
	if err != nil {
		return problem.Unexpected(err)
	}
	c.Response().Header().Set("Content-Security-Policy", reference.Policy())
	return c.HTMLBlob(http.StatusOK, page)
}

func writePage(c echo.Context, media string, render func(*bytes.Buffer) error) error {
	var b bytes.Buffer
	if err := render(&b); err != nil {
		return problem.Unexpected(err)
	}
	h := c.Response().Header()
	h.Set("Content-Type", media)
	h.Set("Cache-Control", "public, max-age=3600")
	c.Response().WriteHeader(http.StatusOK)
	_, err := c.Response().Write(b.Bytes())
	return err
}

var problemTemplate = template.Must(template.New("problem").Parse(`<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>{{.Title}}</title></head>
<body>
<h1>{{.Title}}</h1>
<p><code>{{.Code}}</code>{{with .Status}}, status {{.}}{{end}}</p>
<p>{{.Meaning}}</p>
<h2>What to do</h2>
<p>{{.Advice}}</p>
<p>All problems are listed in <a href="/docs#errors">the API reference</a>.</p>
</body>
</html>
`))

// unlessRestored ends a sentence which says that a ticket's call was not sent.
const unlessRestored = ", unless the ticket's took_effect is unknown."
