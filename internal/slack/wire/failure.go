package wire

// Failure carries Slack's error code to a package that must not depend on the client.
type Failure struct {
	// Code is Slack's name for the error, such as "missing_scope".
	Code string
	Err  error
}

func (f *Failure) Error() string { return f.Err.Error() }

// Unwrap returns the client's error.
func (f *Failure) Unwrap() error { return f.Err }
