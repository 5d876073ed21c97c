package actions_test

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/actions"
	"countersign/approvals"
)

func TestBatchIsDecidedInTheOrderOfItsSubmits(t *testing.T) {
	t.Parallel()
	var tickets []approvals.Ticket
	for id, second := range map[string]int64{"a": 3, "b": 1, "c": 4, "d": 2} {
		tickets = append(tickets, approvals.Ticket{ID: id, CreatedAt: time.Unix(second, 0)})
	}
	var order string
	_, err := actions.InSubmitOrder(tickets, func(t approvals.Ticket) error {
		order += t.ID
		return map[string]error{"b": &approvals.Error{Code: approvals.CodeConflict}, "a": io.EOF}[t.ID]
	})
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, "bda", order, "a refusal does not stop the batch, and a failure does")
}
