//go:build unix

// Package ports gives a test an address for a server that must know it before it starts.
package ports

import (
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Reserve returns a loopback address on which a server can listen, also after a restart. The system gives the port to
// no one else until the test ends, because it stays bound without listening.
func Reserve(tb testing.TB) string {
	tb.Helper()
	syscall.ForkLock.RLock()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = syscall.Close(socket) })
	require.NoError(tb, syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))

	bound := &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
	if runtime.GOOS != "linux" {
		bound = &syscall.SockaddrInet4{} // BSD shares a port only between different addresses
	}
	require.NoError(tb, syscall.Bind(socket, bound))
	name, err := syscall.Getsockname(socket)
	require.NoError(tb, err)
	address, ok := name.(*syscall.SockaddrInet4)
	require.True(tb, ok)
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(address.Port))
}
