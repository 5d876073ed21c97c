package exchange

import "countersign/api/actions"

// User returns the client as package actions knows it.
func (x *Exchange) User() actions.User {
	return actions.User{Actor: x.Actor(), Config: x.Config, Operator: x.IsOperator()}
}
