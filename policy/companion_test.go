package policy_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestADirectoryMayHoldPolicyTestsAndASlackManifest(t *testing.T) {
	t.Parallel()
	for text, skipped := range map[string]bool{
		"# a test\n---\nusergroups: {}\ncases:\n- name: a\n  call: {}\n":   true,
		"_metadata: {}\r\ndisplay_information:\r\n  name: a\r\n":           true,
		"cases: []\nrules: [{name: no, action: deny, match: {}}]\n":        false,
		"cases: []\n---\n  rules: [{name: no, action: deny, match: {}}]\n": false,
		"settings: {}\n": false,
	} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "countersign.yaml"), sections(nil))
		write(t, filepath.Join(dir, "other.yaml"), text)
		_, err := policy.Load(dir, getenv)
		require.Equal(t, skipped, err == nil, "%s: %v", text, err)
	}
}
