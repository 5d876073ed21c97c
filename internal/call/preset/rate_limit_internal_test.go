package preset

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestThrottled(t *testing.T) {
	t.Parallel()
	const limited = `{"type":"RATE_LIMITED","message":"API rate limit exceeded"}`
	for _, c := range []struct {
		preset, path string
		status       int
		header, body string
		want         bool
	}{
		{"aws", "", 400, "", `{"__type":"com.amazonaws.dynamodb.v20120810#ProvisionedThroughputExceededException"}`, true},
		{"aws", "", 400, "", `<ErrorResponse xmlns="https://iam.amazonaws.com/doc/2010-05-08/"><Error><Code>Throttling</Code></Error></ErrorResponse>`, true},
		{"aws", "", 503, "", `<?xml version="1.0" encoding="UTF-8"?><Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>`, true},
		{"aws", "", 503, "", `<Error><Code>SlowDown</Code></Error>`, true},
		{"aws", "", 429, "X-Amzn-Errortype=TooManyRequestsException:http://internal.example/", ``, true},
		{"aws", "", 400, "X-Amzn-Query-Error=Throttling;Sender", ``, true},
		{"aws", "", 400, "", `{"__type":"ValidationException","message":"Throttling"}`, false},
		{"aws", "", 404, "", `<Error><Code>NoSuchKey</Code><Key><Code>SlowDown</Code></Key></Error>`, false},
		{"aws", "", 200, "", `<Error><Code>SlowDown</Code></Error>`, false},
		{"aws", "", 503, "", `<Error><Code>SlowDown</Code></Error>` + strings.Repeat(" ", MaxThrottledBody), false},
		{"generic", "", 400, "", `{"__type":"Throttling"}`, false},
		{"github", "graphql", 200, "", `{"errors":[` + limited + `]}`, true},
		{"github", "graphql", 200, "", `{"data":null,"errors":[{"message":"You have exceeded a secondary rate limit."}]}`, true},
		{"github", "graphql", 200, "", `{"data":{"a":null},"errors":[` + limited + `]}`, false},
		{"github", "graphql", 200, "", `{"errors":[` + limited + `,{"message":"timeout"}]}`, false},
		{"github", "graphql", 200, "", `{"errors":[]}`, false},
		{"github", "markdown", 200, "", `{"errors":[` + limited + `]}`, false},
	} {
		r := approvals.Result{ResultSummary: approvals.ResultSummary{Status: c.status}, Body: []byte(c.body)}
		if name, value, ok := strings.Cut(c.header, "="); ok {
			r.Headers = []approvals.Header{{Name: name, Value: value}}
		}
		got := API{Preset: c.preset}.Throttled(approvals.Call{Method: "POST", Path: "/" + c.path}, []string{c.path}, r)
		require.Equal(t, c.want, got, "%s %d %s %.200s", c.preset, c.status, c.header, c.body)
	}
}
