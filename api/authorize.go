package api

import (
	"slices"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/policy"
)

// role is a person's relation to a ticket or endpoint. A person can have several.
type role string

const (
	// anyPerson is every configured person.
	anyPerson role = "anybody"
	// requester is an owner of the caller, or the person it acts for.
	requester role = "requester"
	// approver is named in the ticket's plan, or has decided on it.
	approver role = "approver"
	// auditor may read everything except upstream responses, and change nothing.
	auditor role = "auditor"
	// operator may read everything and repair what went wrong.
	operator role = "operator"
)

var (
	ticketReaders = []role{requester, approver, auditor, operator}
	resultReaders = []role{requester, operator}

	endpointReaders  = []role{requester, auditor, operator}
	endpointManagers = []role{requester, operator}
)

// authorize refuses clients that can never use the operation: the wrong kind of client, or a key without the scope.
func (op operationSpec) authorize(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if err := op.check(exchange.Of(c.Request().Context())); err != nil {
			return err
		}
		return next(c)
	}
}

func (op operationSpec) check(x *exchange.Exchange) error {
	switch {
	case x.Person.Name != "" && len(op.people) > 0:
		return nil
	case x.Run != nil && op.allTickets:
		return problem.New(problem.ScopeMissing, "a run's key cannot follow all tickets of its caller; follow each of its own")
	case x.Person.Name == "" && op.scope == "":
		return problem.New(problem.NotAPerson, "a caller cannot do this; use a personal key (csp_…) or token")
	}
	return x.NeedScope(op.scope)
}

// restrictToKey removes the upstreams that the key may not use. MayCall checks the methods.
func restrictToKey(caller policy.Caller, key policy.CallerKey) policy.Caller {
	if len(key.Upstreams) > 0 {
		caller.Upstreams = slices.DeleteFunc(slices.Clone(caller.Upstreams), func(name string) bool {
			return !slices.Contains(key.Upstreams, name)
		})
	}
	return caller
}
