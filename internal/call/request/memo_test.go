package request_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/request"
)

func TestMemoSearchesEachCallOnce(t *testing.T) {
	t.Parallel()
	inputs := []struct {
		call approvals.Call
		args []string
	}{
		{},
		{call: approvals.Call{Method: "a"}},
		{call: approvals.Call{Path: "a"}},
		{call: approvals.Call{Query: "a"}},
		{call: approvals.Call{Body: []byte("a")}},
		{call: approvals.Call{Headers: []approvals.Header{{Name: "a", Value: "b"}}}},
		{call: approvals.Call{Headers: []approvals.Header{{Name: "ab"}}}},
		{args: []string{"a", "b"}},
		{args: []string{"ab"}},
	}
	memo := request.NewMemo[int]()
	for i, in := range inputs {
		require.Equal(t, i, memo.Get(in.call, in.args, func() int { return i }))
	}
	for i, in := range inputs {
		require.Equal(t, i, memo.Get(in.call, in.args, func() int { return -1 }))
	}
}
