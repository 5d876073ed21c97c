package jobs_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/test/jobstest"
)

func TestTicketsAreExecutedWithoutSlack(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.approved(jobstest.Call{Method: http.MethodPost, Body: "{}"}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	cards, err := dbtest.Cards(t.Context(), w.Store, id)
	require.NoError(t, err)
	require.Equal(t, []slackstate.Card{}, append([]slackstate.Card{}, cards...))
}
