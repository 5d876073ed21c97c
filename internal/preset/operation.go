package preset

// Operation is what a call does, as far as its upstream's preset knows. The zero value is an unknown operation.
type Operation struct {
	// Name is the API's name for the operation, such as "dynamodb:DeleteTable" or "delete deployments". It is "" if the
	// preset has none.
	Name string
	// Includes names the operations whose effect the call can also have. "s3:DeleteObjects" includes "s3:DeleteObject".
	Includes []string
	// AnyOf is set if the call could be any operation whose name starts with this text, such as "s3:".
	AnyOf string
	// Reads is set if the call is known to change nothing.
	Reads bool
}
