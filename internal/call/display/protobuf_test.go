package display_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/encoding/protowire"

	"countersign/approvals"
	"countersign/internal/call/display"
)

func field(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

func TestProtobufText(t *testing.T) {
	t.Parallel()
	text := func(path, kind string, object ...string) string {
		return display.ProtobufText(approvals.Call{Path: path, Body: []byte("k8s\x00" + field(1, field(2, kind)) + field(2, object...))})
	}
	binding := field(1, field(1, "view-only")) + field(2, field(1, "User"), field(3, "someone")) + field(3, field(2, "ClusterRole"), field(3, "cluster-admin"))
	assert.Equal(t, `"ClusterRoleBinding"
"view-only"
"User" "someone"
"ClusterRole" "cluster-admin"`, text("/clusterrolebindings", "ClusterRoleBinding", binding))
	assert.Contains(t, text("/api/v1/namespaces/secrets/pods", "Pod", field(1, strings.Repeat("x", 1<<20)), binding), "cluster-admin")
	assert.Empty(t, text("/a", "Secret", binding))
	assert.Empty(t, text("/api/v1/namespaces/prod/secrets/db", "", binding))

	long := text("/a", "Pod", strings.Repeat(binding, 10_000))
	assert.Less(t, len(long), 10<<10)
	assert.True(t, strings.HasSuffix(long, "[more text is not shown]"))
}
