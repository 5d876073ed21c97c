package model_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/model"
)

func TestE2ENoInterleavingApprovesWhatAListDidNotShow(t *testing.T) {
	t.Parallel()
	r := explore(t, model.Config{Ticks: 6, Claims: 2, Reloads: 1, Listed: true})
	require.Empty(t, r.Wrong, "after:\n%s", strings.Join(r.Trace, "\n"))
	require.Positive(t, r.Ends[approvals.Succeeded])
}
