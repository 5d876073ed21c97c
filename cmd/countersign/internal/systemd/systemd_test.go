package systemd_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/systemd"
)

func TestUnitProtectsAllButItsWritablePaths(t *testing.T) {
	t.Parallel()
	disk, other := t.TempDir(), t.TempDir()
	require.NoError(t, os.Symlink(other, disk+"/link"))
	unit := systemd.Unit{"ProtectSystem": "strict", "ReadWritePaths": "/srv/one.txt -" + disk, "LogsDirectory": "gate"}
	for path, protected := range map[string]bool{
		systemd.DataDir + "/c.txt": false, "/srv/one.txt": false, disk + "/new/c.txt": false, "/var/log/gate/c.txt": false,
		disk + "2/c.txt": true, disk + "/link/c.txt": true, "/etc/countersign/data/c.txt": true,
	} {
		require.Equal(t, protected, unit.Protects(path), path)
	}
	require.False(t, systemd.UnitOf(t.Context(), disk).Protects(other), "no unit runs another folder")
}
