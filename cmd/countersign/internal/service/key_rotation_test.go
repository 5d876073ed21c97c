package service

import (
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/egress/egresstest"
	"countersign/internal/envelope"
	"countersign/policy"
)

func TestKeysetThatCouldNotBeCheckedIsCheckedAgain(t *testing.T) {
	t.Parallel()
	other, err := envelope.NewKeyset()
	require.NoError(t, err)
	for keyset, rejected := range map[string]bool{dbtest.Keyset: false, other: true} {
		address, err := url.Parse(dbtest.Database(t))
		require.NoError(t, err)
		postgres := address.Host
		proxy, err := dbtest.NewProxy(t.Context(), postgres)
		require.NoError(t, err)
		address.Host = proxy.Addr
		pool := dbtest.PoolOf(t, address.String())
		s := &Service{cfg: Config{DataDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}, Store: dbtest.Store(t, pool, &dbtest.Outbox{})}
		require.NoError(t, s.Store.CheckKeys(t.Context()))
		require.NoError(t, os.WriteFile(filepath.Join(s.cfg.DataDir, keysetFile), []byte(keyset), 0o600))

		proxy.LeadTo(egresstest.Refusing(t))
		proxy.CutAll()
		s.reloadKeyset(t.Context(), &policy.Config{})
		require.False(t, s.faults.keysetRejected.Load())
		require.NotNil(t, s.keyset.unchecked)

		proxy.LeadTo(postgres)
		dbtest.Eventually(t, "the keyset is checked", func() bool {
			s.retryKeyset(t.Context())
			return s.keyset.unchecked == nil
		})
		require.Equal(t, rejected, s.faults.keysetRejected.Load())
	}
}
