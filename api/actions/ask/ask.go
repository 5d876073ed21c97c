package ask

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/google/uuid"

	"countersign/api/gate"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/describe"
	"countersign/internal/call/unique"
	"countersign/internal/concurrency/ratelimit"
	"countersign/internal/form"
	"countersign/internal/text/duration"
	"countersign/policy"
)

// Store is the part of [db.Store] that a [Service] uses.
type Store interface {
	KeyedAny(ctx context.Context, caller string, key tickets.IdempotencyKey) (t approvals.Ticket, same bool, err error)
	Submit(ctx context.Context, r tickets.SubmitRequest) (tickets.SubmitResult, error)
	Ticket(ctx context.Context, ref tickets.Ref) (approvals.Ticket, error)
	SetBack() time.Time
}

// Service submits forms. It is safe for concurrent use.
type Service struct {
	store   Store
	gate    *gate.Gate
	submits *ratelimit.Limiter[string] // by caller
}

// New returns a Service.
func New(store Store, now func() time.Time) *Service {
	const maxCallers = 1000
	return &Service{store: store, gate: gate.New(gate.Config{Now: now}), submits: ratelimit.New[string](maxCallers)}
}

// ErrNoForm is the refusal for a form that does not exist, and for one that is not for the person.
var ErrNoForm = &approvals.Error{Code: approvals.CodeNotFound, Message: "there is no such form, or it is not for you"}

// Open returns a new sheet of a form, with the id that makes its submits one.
func Open(config *policy.Config, person, name, id string) (form.Sheet, error) {
	f, known := config.Form(name)
	if !known || !config.MayUseForm(person, f) {
		return form.Sheet{}, ErrNoForm
	}
	opening := form.Opening{Form: f.Name, Version: f.Version(), ID: id}
	return form.Sheet{
		Opening: opening, Title: f.Title, Fields: f.Fields, Entered: form.Defaults(f.Fields), Sensitive: config.AsksSensitive(f),
	}, nil
}

// Result is what came of a submit.
type Result struct {
	// Sheet has the form as it is now, what was entered, and any mistakes.
	Sheet form.Sheet
	// Ticket is the ticket of this opened form. It is zero if there are mistakes.
	Ticket approvals.Ticket
	// Other means that an earlier submit with other values opened the ticket. This one changed nothing.
	Other bool
}

// Submit opens the ticket of a form, at most once for each opening. entered has the inputs by field. An input that is
// missing counts as empty, unless it is in lost. An *approvals.Error means that the person cannot correct the submit.
func (s *Service) Submit(ctx context.Context, config *policy.Config, by approvals.Actor, opened form.Opening, entered map[string]string, lost []string) (Result, error) {
	f, _ := config.Form(opened.Form)
	key := keyOf(by.Name, opened, entered)
	sheet, err := Open(config, by.Name, opened.Form, opened.ID)
	sheet.Replaces, sheet.Redrawn = opened.Replaces, opened.Redrawn
	sheet.Entered = entered
	// An earlier submit comes first, because a refusal would suggest that there is no ticket.
	switch t, same, missing := s.store.KeyedAny(ctx, f.Caller, key); {
	case missing == nil:
		return Result{Sheet: sheet, Ticket: t, Other: !same}, nil
	case approvals.ErrorCode(missing) != approvals.CodeNotFound:
		return Result{}, missing
	case err != nil:
		return Result{}, err
	case sheet.Version != opened.Version:
		sheet.Stale, sheet.Mistakes = true, map[string]string{"": "The form has changed since you opened it. Check your values, and submit it again."}
		return Result{Sheet: sheet}, nil
	}
	request, mistakes, err := s.plan(ctx, config, by, f, sheet, key)
	for _, name := range lost {
		mistakes[name] = "Slack did not send this value. Enter it again, or clear it."
	}
	if sheet.Mistakes = mistakes; err != nil || len(mistakes) > 0 {
		return Result{Sheet: sheet}, err
	}
	return s.open(ctx, config, request, sheet)
}

// keyOf binds an opened form to what was entered in it.
func keyOf(person string, opened form.Opening, entered map[string]string) tickets.IdempotencyKey {
	given := maps.Clone(entered)
	maps.DeleteFunc(given, func(_, text string) bool { return text == "" })
	text, _ := json.Marshal(given) // strings always marshal
	return tickets.IdempotencyKey{Route: "form " + opened.Form, Key: person + " " + opened.ID, Fingerprint: sha256.Sum256(text)}
}

// plan builds the call, and has the gate plan it as it would the caller's own. The mistakes are never nil.
func (s *Service) plan(ctx context.Context, config *policy.Config, by approvals.Actor, f policy.Form, sheet form.Sheet, key tickets.IdempotencyKey) (r tickets.SubmitRequest, mistakes map[string]string, err error) {
	call, found := config.Fill(f, by.Name, sheet.Entered)
	mistakes = maps.Collect(maps.All(found))
	_, why, wrong := form.WhyField().Read(sheet.Entered[form.Why])
	if wrong != nil {
		mistakes[form.Why] = wrong.Error()
	}
	if sheet.Replaces != "" {
		if err := s.checkChange(ctx, config, by.Name, sheet, call, why, mistakes); err != nil {
			return r, mistakes, err
		}
	}
	id, err := uuid.NewV7()
	if err != nil || len(mistakes) > 0 {
		return r, mistakes, err
	}
	caller, _ := config.Caller(f.Caller)
	r = s.gate.Plan(&gate.Client{Config: config, Caller: caller}, approvals.Submission{
		ID: approvals.TicketID(id), Caller: f.Caller, OnBehalfOf: by.Name, RequesterProof: approvals.OwnRequest(by.Name, f.Name), Author: by,
		Call: call, Justification: why, Supersedes: sheet.Replaces,
	}, key, gate.ViaForm)
	form.Keep(&r.Submission.Call, config.FormRecord(f, r.Plan, call))
	r.Candidates, r.Plan.Grants = nil, nil // neither a budget nor a standing approval covers it
	if refusal := policy.FormRefusal(r.Plan); refusal != "" {
		mistakes[""] = refusal
	} else if r.Plan.Refusal != "" {
		mistakes[form.Why] = describe.Capital(r.Plan.Refusal) + "."
	}
	return r, mistakes, nil
}

// open stores the ticket, within the caller's limits.
func (s *Service) open(ctx context.Context, config *policy.Config, r tickets.SubmitRequest, sheet form.Sheet) (Result, error) {
	refused := func(why string) (Result, error) {
		sheet.Mistakes = map[string]string{"": why}
		return Result{Sheet: sheet}, nil
	}
	caller, _ := config.Caller(r.Submission.Caller)
	if limit := caller.Limits.Submit; !limit.IsZero() {
		if taken := s.submits.Take(caller.Name, limit.N, limit.Per, s.gate.Now()); !taken.Allowed {
			return refused("Too many requests were submitted just now. Try again in " + duration.AllUnits(taken.Reset.Truncate(time.Second)+time.Second) + ".")
		}
	}
	done, err := s.store.Submit(ctx, r)
	if errors.Is(err, tickets.ErrKeyReused) { // a submit with other values came first
		t, _, err := s.store.KeyedAny(ctx, caller.Name, r.Key)
		return Result{Sheet: sheet, Ticket: t, Other: true}, err
	}
	if quota, full := errors.AsType[*tickets.QuotaError](err); full {
		return refused(fmt.Sprintf("%s already has its limit of %d open requests. Try again later.", caller.Name, quota.Open))
	}
	if why, ok := errors.AsType[*approvals.Error](s.Refusal(ctx, config, r.Submission.Author.Name, err)); ok {
		return refused(describe.Capital(config.Directory().WithNames(why.Message)) + ".")
	}
	return Result{Sheet: sheet, Ticket: done.Ticket}, err
}

// Refusal turns what a rule with unique made of a person's submit into an *approvals.Error, so that their form keeps its
// inputs. It returns any other error as it is.
func (s *Service) Refusal(ctx context.Context, config *policy.Config, person string, err error) error {
	if errors.Is(err, unique.ErrKey) {
		return &approvals.Error{Code: approvals.CodeUnchecked, Message: unique.ErrKey.Error() + ", so nothing was submitted. Tell an operator"}
	}
	duplicate, ok := errors.AsType[*unique.DuplicateError](err)
	if !ok {
		return err
	}
	first, err := s.store.Ticket(ctx, tickets.Ref{ID: duplicate.First.Ticket})
	return &approvals.Error{Code: approvals.CodeInvalid, Message: duplicate.First.Named(err == nil && config.Sees(person, first)).Refusal()}
}
