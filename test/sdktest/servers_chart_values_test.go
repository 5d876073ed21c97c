//go:build servers

package sdktest_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChartRefusesUnknownValuesServer(t *testing.T) {
	t.Parallel()
	for value, refusal := range map[string]string{
		"replicas=3": "", "resources.limits.cpu=2": "", "migration.podAnnotations.mesh=off": "", "initContainers[0].name=proxy": "initContainers",
		"replicaCount=3": "replicaCount", "image.repository=countersign": "image", "storage.class=fast": "class", "config.tls=yes": "tls",
	} {
		args := []string{"template", "../../deploy/helm/countersign", "--kube-version", "1.34.0", "--set", value}
		if refusal != "image" {
			args = append(args, "--set", "image=countersign:1")
		}
		out, err := exec.CommandContext(t.Context(), program(t, "helm"), args...).CombinedOutput() //nolint:gosec // the test's own values
		require.Equal(t, refusal != "", err != nil, "%s: %s", value, out)
		require.Contains(t, string(out), refusal)
	}
}
