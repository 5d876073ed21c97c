package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestApproverStopsAnApprovedCall(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/secrets", "").ID
	bo, path := h.as(t, "bo"), "/console/t/"+id
	require.NotContains(t, bo.get(path).body, path+"/cancel", "before the approval, an approver denies")
	bo.post(path+"/decide", with(bo.form(id), "verdict", "approve"))
	require.Contains(t, bo.get(path).body, "Stop this call")
	vera := h.as(t, "vera")
	require.NotContains(t, vera.get(path).body, path+"/cancel")
	require.Equal(t, http.StatusForbidden, vera.post(path+"/cancel", url.Values{}).status)

	require.Contains(t, bo.post(path+"/cancel", url.Values{"text": {"wrong card"}}).body, "Stopped by bo: wrong card. Nothing was sent.")
	require.Contains(t, bo.get("/console/").body, "you approved")

	h.reload(t, strings.Replace(configuration, "[ana, bo, chen]", "[ana, chen, sam]", 1))
	require.Regexp(t, `(?s)1 of 1.*<li class="approved"><b>bo</b>`, vera.get(path).body, "the record outlasts the team")
}

func TestAnswerTypedForAnEarlierQuestionIsRefused(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	ana, path := h.as(t, "ana"), "/console/t/"+id
	answer := func() response { return ana.post(path+"/answer", url.Values{"question": {"1"}, "text": {"Yes"}}) }
	h.as(t, "bo").post(path+"/ask", url.Values{"text": {"Charged twice?"}})
	require.Contains(t, ana.get(path).body, `name="question" value="1"`)
	require.Equal(t, http.StatusOK, answer().status)
	h.as(t, "chen").post(path+"/ask", url.Values{"text": {"Has legal signed off?"}})
	require.Contains(t, answer().body, "this answer is for question 1, but question 2 is open now")
	require.Equal(t, approvals.NeedsInfo, h.ticket(t, id).State)
}
