package cli

import (
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestServeTellsSystemdWhenItListens(t *testing.T) {
	t.Parallel()
	socket, err := new(net.ListenConfig).ListenPacket(t.Context(), "unixgram", filepath.Join(t.TempDir(), "s"))
	require.NoError(t, err)
	defer time.AfterFunc(startLimit, func() { _ = socket.Close() }).Reset(0)
	env, address := servingEnv(dbtest.Database(t)), unusedAddress(t)
	env["NOTIFY_SOCKET"] = socket.LocalAddr().String()
	s := served{running: launch(t, env, "serve", "--config", settings{upstream: nowhere}.file(t), "--listen", address), base: "http://" + address}
	message := make([]byte, 64)
	n, _, err := socket.ReadFrom(message)
	require.NoError(t, err)
	require.Equal(t, "READY=1", string(message[:n]))
	require.Equal(t, http.StatusOK, s.get(t, "/readyz").status)
}
