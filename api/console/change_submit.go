package console

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/tickets"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/describe"
	"countersign/policy"
)

// uneditable says why the query and the body cannot be edited: they are partly redacted, or a form would not return them
// unchanged.
func uneditable(t approvals.Ticket, s describe.Sheet) (query, body string) {
	hidden := func(p describe.Piece) bool { return p.Hidden }
	const unseen = "parts of it are hidden"
	if slices.ContainsFunc(s.Query, hidden) {
		query = unseen
	}
	raw := string(t.Call.Body)
	rest := strings.ReplaceAll(raw, "\r\n", "")
	switch {
	case slices.ContainsFunc(s.Body, hidden):
		body = unseen
	case len(raw) > maxChangeable:
		body = "it is too long for a form"
	case !utf8.ValidString(raw) || strings.ContainsRune(raw, 0) || strings.Contains(rest, "\r"):
		body = "it is not text"
	case len(rest) < len(raw) && strings.Contains(rest, "\n"): // such as a file within a multipart body
		body = "it has mixed line endings, which a form cannot keep"
	}
	return query, body
}

func draftOf(t approvals.Ticket) draft {
	return draft{Path: t.Call.Path, Query: t.Call.Query, Body: string(t.Call.Body), Justification: t.Justification}
}

// changeRequest builds the submission of an edited call. It is made on behalf of the visitor, who therefore cannot decide on
// it. The people who were excluded from the old ticket stay excluded.
func (v *visit) changeRequest(t approvals.Ticket, typed draft) (tickets.SubmitRequest, error) {
	caller, call, err := v.editedCall(t, typed)
	if err != nil {
		return tickets.SubmitRequest{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return tickets.SubmitRequest{}, fmt.Errorf("make a ticket id: %w", err)
	}
	s := approvals.Submission{
		ID: approvals.TicketID(id), Caller: t.Caller, OnBehalfOf: v.name, Author: v.actor(), Supersedes: t.ID, Call: call,
		Justification: typed.Justification, Metadata: t.Metadata, Callback: t.Callback,
	}
	if caller.Person != "" {
		s.RequesterProof = approvals.OwnRequest(caller.Person, "")
	}
	if t.NotBefore.After(v.now) {
		s.NotBefore = t.NotBefore
	}
	plan := v.config.PlanAt(caller, v.name, call, v.now, s.NotBefore)
	plan = v.config.Justify(v.config.WithRedactions(plan, caller, call), s.Justification)
	if err := checkRedactions(t, plan, v.newSheet(t)); err != nil {
		return tickets.SubmitRequest{}, err
	}
	for _, name := range v.config.CarriedOver(t) {
		if !slices.Contains(plan.Excluded, name) {
			plan.Excluded = append(slices.Clone(plan.Excluded), name)
		}
	}
	s.Summary, s.Callback = v.config.Summarize(plan, s, v.now), v.config.CallbackFor(caller, s, plan)
	plan, _ = v.config.WithReports(plan, nil, s, v.now)
	return tickets.SubmitRequest{Submission: s, Plan: plan, Directory: v.dir(), Key: changeKey(t, typed)}, nil
}

// editedCall applies the draft to the call, and checks that the caller may still submit the result.
func (v *visit) editedCall(t approvals.Ticket, typed draft) (policy.Caller, approvals.Call, error) {
	refuse := func(code approvals.Code, why string) (policy.Caller, approvals.Call, error) {
		return policy.Caller{}, approvals.Call{}, &approvals.Error{Code: code, Message: why}
	}
	call, before := t.Call, draftOf(t)
	upstream, exists := v.config.Upstream(call.Upstream)
	caller, known := v.config.Caller(t.Caller)
	if !exists || !known || !v.config.MayUse(caller, call.Upstream) || !slices.Contains(upstream.Methods, call.Method) {
		return refuse(approvals.CodeConflict, t.Caller+" is no longer allowed to submit this call")
	}
	if caller.Person != "" && caller.Person != v.name {
		return refuse(approvals.CodeNotRequester, "only "+caller.Person+" can change the calls of their own caller")
	}
	for _, h := range call.Headers {
		if !upstream.Allowlist().Accepts(h.Name) && h != callcheck.JSONContentType() {
			return refuse(approvals.CodeConflict, "the upstream no longer accepts the header "+h.Name)
		}
	}
	keepQuery, keepBody := uneditable(t, v.newSheet(t))
	if keepQuery == "" {
		call.Query = strings.TrimPrefix(typed.Query, "?")
	}
	if keepBody == "" && len(call.Body) > 0 {
		call.Body = []byte(restoreLineEnds(before.Body, typed.Body))
	}
	call.Path = typed.Path
	if call.Path == before.Path && call.Query == before.Query && string(call.Body) == before.Body && typed.Justification == before.Justification {
		return refuse(approvals.CodeInvalid, "you did not change anything")
	}
	if len(call.Body) > maxChangeable && keepBody == "" {
		return refuse(approvals.CodeInvalid, "the body is too long for a form; have "+t.Caller+" submit it")
	}
	if json.Valid(t.Call.Body) {
		if why := notJSON(call.Body); why != "" {
			return refuse(approvals.CodeInvalid, "the body is not valid JSON: "+why)
		}
	}
	if err := v.c.CheckCall(upstream.Allowlist().HookPath(call.Path), call.Query, call.Headers); err != nil {
		return refuse(approvals.CodeInvalid, err.Error())
	}
	return caller, call, nil
}

// restoreLineEnds restores LF line endings, which a browser submits as CRLF.
func restoreLineEnds(before, typed string) string {
	if strings.Contains(before, "\r\n") {
		return typed
	}
	return strings.ReplaceAll(typed, "\r\n", "\n")
}

// notJSON says why and where a text is not valid JSON, or returns "".
func notJSON(raw []byte) string {
	var whole json.RawMessage
	err := json.Unmarshal(raw, &whole)
	var syntax *json.SyntaxError
	switch {
	case err == nil && audit.Unambiguous(raw) != nil:
		return "it has a duplicate key, which makes it ambiguous"
	case err == nil:
		return ""
	case errors.As(err, &syntax):
		at := raw[:min(max(int(syntax.Offset), 0), len(raw))]
		return fmt.Sprintf("line %d: %s", strings.Count(string(at), "\n")+1, syntax)
	}
	return err.Error()
}

// checkRedactions refuses an edit whose new rule would reveal what the old rule redacts.
func checkRedactions(t approvals.Ticket, plan approvals.Plan, s describe.Sheet) error {
	hidden := func(p describe.Piece) bool { return p.Hidden }
	if !slices.ContainsFunc(s.Query, hidden) && !slices.ContainsFunc(s.Body, hidden) && !slices.ContainsFunc(s.Headers, func(h describe.SheetHeader) bool { return h.Value.Hidden }) {
		return nil
	}
	for _, rule := range t.Plan.Redact {
		if !slices.Contains(plan.Redact, rule) {
			return &approvals.Error{Code: approvals.CodeConflict, Message: "the changed call matches a rule that would reveal its hidden parts"}
		}
	}
	return nil
}

// changeKey makes a double click submit only once. The key is hashed with the old ticket's key, because idempotency
// keys outlive shredding and must not allow guessing what was typed.
func changeKey(t approvals.Ticket, typed draft) tickets.IdempotencyKey {
	h := sha256.New()
	for _, part := range []string{typed.Path, typed.Query, typed.Body, typed.Justification} {
		_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part)))) // a hash never fails
		_, _ = h.Write([]byte(part))
	}
	sum := [32]byte(h.Sum(nil))
	return tickets.IdempotencyKey{Route: "POST /console/t/" + t.ID + "/change", Key: t.Call.Key.Commit(approvals.CommitChange, sum[:]), Fingerprint: sum}
}
