package proxy

import (
	"errors"
	"strings"

	"countersign/api/exchange"
	"countersign/api/problem"
)

// targetFailure converts an error of [proxy.ParseTarget].
func targetFailure(err error) error {
	if errors.Is(err, ErrEmptyQuery) {
		return problem.List(problem.CallInvalid, []problem.Item{problem.At("#/query", err)})
	}
	return problem.New(problem.BadRequest, "%v", err)
}

// locations maps each field of a submit to where a proxy client supplies it.
var locations = map[string]problem.Item{
	"#/upstream":      {Parameter: "upstream"},
	"#/path":          {Parameter: "path"},
	"#/query":         {},
	"#/method":        {},
	"#/justification": {Header: "Countersign-Justification"},
	"#/callback":      {Header: "Countersign-Callback-Url"},
	"#/metadata":      {Header: "Countersign-Metadata"},
	"#/on_behalf_of":  {Header: exchange.OnBehalfOf},
	"#/supersedes":    {Header: "Countersign-Supersedes"},
}

// relocateItems replaces the JSON pointers in a submit's failure with the headers and parameters of a proxy request.
func relocateItems(err error) error {
	f, ok := errors.AsType[*problem.Error](err)
	if !ok {
		return err
	}
	for i, it := range f.Items {
		if it.Pointer == "" {
			continue
		}
		f.Items[i] = relocate(it)
	}
	return f
}

func relocate(it problem.Item) problem.Item {
	if name, ok := strings.CutPrefix(it.Pointer, problem.HeaderPointer); ok {
		return problem.Item{Header: name, Detail: it.Detail}
	}
	if strings.HasPrefix(it.Pointer, "#/callback/events") {
		return problem.Item{Header: "Countersign-Callback-Events", Detail: it.Detail}
	}
	parts := strings.SplitN(it.Pointer, "/", 3)
	at := locations[strings.Join(parts[:min(2, len(parts))], "/")]
	at.Detail = it.Detail
	return at
}
