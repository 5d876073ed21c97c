package cel

import "countersign/internal/call/request"

const errNotKnown = inputError("it depends on more than the caller and the tool")

// knownWithTool are the variables that have a value under [Input].ToolOnly.
var knownWithTool = map[string]bool{"tool": true, "method": true, "path": true, "vars": true, "caller.name": true, "caller.owners": true}

// arguments returns the variable args. A tool's arguments are the body of its call. An HTTP call has none.
func (in *Input) arguments() any {
	if in.Tool == "" {
		return in.convert(request.ParseJSON([]byte("{}")))
	}
	return in.convert(in.Reading().Body())
}
