package preset

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

const succeeds, fails, doubtful = "succeeds", "fails", "may have taken effect"

func verdictOn(a API, call approvals.Call, media, body string) string {
	r := approvals.Result{Headers: []approvals.Header{{Name: "Content-Type", Value: media}}, Body: []byte(body)}
	r.Status = 200
	if strings.HasPrefix(body, "<html>") { // as Azure DevOps sends its sign-in page
		r.Status = 203
	}
	switch failure, inconclusive := a.MutationFailure(Exchange{Call: call, Path: strings.Split(call.Path[1:], "/"), Response: r}); {
	case inconclusive:
		return doubtful
	case failure != "":
		return fails
	}
	return succeeds
}

func flushedPackets(lines ...string) (out string) {
	for _, line := range lines {
		out += fmt.Sprintf("%04x%s", len(line)+4, line)
	}
	return out + "0000"
}

func TestPushFailsAsItsReportSays(t *testing.T) {
	t.Parallel()
	p, ids := flushedPackets, strings.Repeat("1", 40)+" "+strings.Repeat("2", 40)
	push := p(ids+" refs/a\x00 report-status side-band-64k", ids+" refs/b") + "PACK"
	signed := p("push-cert\x00 report-status", "certificate version 0.1\n", "\n", ids+" refs/a\n", ids+" refs/b\n", "push-cert-end\n")
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write([]byte(push))
	require.NoError(t, w.Close())
	good, bad := p("unpack ok\n", "ok refs/a\n", "option forced-update\n", "ok refs/b\n"), p("unpack ok", "ng refs/a no", "ng refs/b no")
	for name, c := range map[string]struct{ request, response, want string }{
		"accepted":              {push, good, succeeds},
		"split over packets":    {push, p("\x01", "\x01"+good[:9], "\x02"+bad, "\x01"+good[9:]), succeeds},
		"cut after the report":  {push, p("\x01"+good, "\x02a hook's long text")[:len(good)+15], succeeds},
		"the probe":             {"0000", "", succeeds},
		"no report wanted":      {p(ids + " refs/report-status\x00 side-band-64k"), "0000", succeeds},
		"rejected":              {push, p("\x02"+good, "\x01"+bad), fails},
		"signed":                {signed, bad, fails},
		"compressed":            {packed.String(), bad, fails},
		"pack refused":          {push, p("unpack index-pack abnormal exit\n"), fails},
		"one of two rejected":   {push, p("unpack ok", "ok refs/a", "ng refs/b no"), doubtful},
		"one of two unreported": {push, p("unpack ok", "ng refs/a no"), doubtful},
		"cut within the report": {push, good[:len(good)-4], doubtful},
		"fatal":                 {push, p("\x03out of memory"), doubtful},
		"empty":                 {push, "", doubtful},
		"a login page":          {push, "<html></html>", doubtful},
	} {
		call := approvals.Call{Method: "POST", Path: "/shop/git-receive-pack", Body: []byte(c.request)}
		require.Equal(t, succeeds, verdictOn(API{}, call, "", c.response), "without its media type, it is no push")
		call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/x-git-receive-pack-request"}}
		require.Equal(t, c.want, verdictOn(API{}, call, "", c.response), name)
	}
}

func TestS3FailsAsItsReportSays(t *testing.T) {
	t.Parallel()
	const failure = "<Error><Code>InternalError</Code></Error>"
	for _, c := range []struct{ method, query, body, want string }{
		{"POST", "uploadId=1&unknown", `<?xml version="1.0" encoding="UTF-8"?>` + "\n  " + failure, doubtful},
		{"POST", "uploadId=1", "<CompleteMultipartUploadResult><ETag>", doubtful},
		{"POST", "uploadId=1", "\n <CompleteMultipartUploadResult/>", succeeds},
		{"POST", "delete", `<DeleteResult xmlns="urn:s3"><Deleted/>` + failure + "</DeleteResult>", doubtful},
		{"POST", "delete=", "<DeleteResult><Deleted><Key>&lt;Error&gt;</Key></Deleted></DeleteResult>", succeeds},
		{"POST", "delete", "", succeeds},
		{"POST", "restore", "", succeeds},
		{"PUT", "partNumber=1&uploadId=1", "", succeeds},
		{"PUT", "tagging", failure, doubtful},
		{"POST", "uploads", "<Result>" + failure + "</Result>", succeeds},
		{"GET", "", failure, succeeds},
	} {
		call := approvals.Call{Method: c.method, Path: "/bucket/key", Query: c.query}
		require.Equal(t, c.want, verdictOn(API{Preset: "aws", Service: "s3"}, call, "", c.body), c)
	}
}

func TestStreamFailsWithAnErrorEvent(t *testing.T) {
	t.Parallel()
	call := approvals.Call{Method: "POST", Path: "/v1/responses"}
	for body, want := range map[string]string{
		"event:error\r\ndata: {}\r\n\r\n":                   doubtful,
		"data: {}\n\ndata: {\ndata: \"error\": \"x\"}\n\n":  doubtful,
		`data: {"error": null, "text": "\nevent: error\n"}`: succeeds,
		`data: {"response": {"error": {"code": "x"}}}`:      succeeds,
		"event: response.failed\ndata: {}\n\n":              doubtful,
		`data: ["error"]`:                                   succeeds,
		": event: error\n\n":                                succeeds,
	} {
		require.Equal(t, want, verdictOn(API{Preset: "openai"}, call, "text/event-stream; charset=utf-8", body), body)
		require.Equal(t, want, verdictOn(API{Preset: "openai"}, call, "", body), body)
		require.Equal(t, want, verdictOn(API{}, call, "text/event-stream", body), body)
	}
}

func TestStreamEndsAsItsLastEventSays(t *testing.T) {
	t.Parallel()
	const cut = "breaks off"
	const begin = "data: {\"choices\": [{\"finish_reason\": null, \"text\": \"message_stop\"}]}\n\n"
	call := approvals.Call{Method: "POST", Path: "/v1/messages"}
	for end, want := range map[string]string{
		"":                                             cut,
		"event: message_delta\ndata: {}\n\n":           cut,
		`data: {"type": "response.completed"`:          cut,
		"event: message_stop\ndata: {}\n\n":            succeeds,
		`data: {"type":"message_stop"}`:                succeeds,
		`data: {"type":"response.incomplete"}`:         succeeds,
		"data: [DONE]\r\n\r\n: ping\n\n":               succeeds,
		`data: {"choices":[{"finish_reason":"stop"}]}`: succeeds,
		`data: {"type":"response.failed"}`:             doubtful,
		`data: {"type":"error","code":"x"}`:            doubtful,
		"{\n\"error\": {\"code\": 502}\n}":             doubtful,
	} {
		for _, name := range []string{"openai", "anthropic"} {
			got, r := verdictOn(API{Preset: name}, call, "", begin+end), approvals.Result{Body: []byte(begin + end)}
			if got == succeeds && StreamBrokeOff(name, call, r) {
				got = cut
			}
			require.Equal(t, want, got, end)
			require.False(t, StreamBrokeOff(name, approvals.Call{Method: "POST", Path: "/v1/audio/speech"}, r))
			require.False(t, StreamBrokeOff(name, call, approvals.Result{Body: []byte(`{"data": []}`)}))
		}
	}
}
