package jobs_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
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
	require.Equal(t, []db.Card{}, append([]db.Card{}, cards...))
}
