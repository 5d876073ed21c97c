// Package dial makes the dialers for outbound connections, and keeps tests on loopback.
//
// Tests of the address guards name metadata services and private networks. They must not reach them, even if the guard
// under test is broken. So in every test binary that links this package, its dialers and http.DefaultTransport refuse
// and record any address but loopback, and net.DefaultResolver sends no query. Names in /etc/hosts still resolve.
package dial

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
)

// ErrBeyondLoopback is the error of a connection or a DNS query that a test may not make.
var ErrBeyondLoopback = errors.New("tests may not connect beyond loopback")

// New returns a dialer. check, which may be nil, sees each resolved address before it is connected to.
func New(check func(network, address string) error) *net.Dialer {
	return &net.Dialer{Control: func(network, address string, _ syscall.RawConn) error {
		if check != nil {
			if err := check(network, address); err != nil {
				return err
			}
		}
		if testing.Testing() && !reachesLoopback(address) {
			return refuse(address)
		}
		return nil
	}}
}

// reachesLoopback includes the unspecified address, which the kernel connects to loopback.
func reachesLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && (at.Addr().IsLoopback() || at.Addr().IsUnspecified())
}

func init() {
	if !testing.Testing() {
		return
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, refuse("dns")
	}}
	if t, ok := http.DefaultTransport.(*http.Transport); ok { //nolint:forbidigo // libraries fall back to it
		t.DialContext, t.Proxy = New(nil).DialContext, nil // a proxy on loopback would lead out
	}
}

var refused struct {
	sync.Mutex
	addresses []string
}

func refuse(address string) error {
	refused.Lock()
	defer refused.Unlock()
	if !slices.Contains(refused.addresses, address) {
		refused.addresses = append(refused.addresses, address)
	}
	return ErrBeyondLoopback
}

// Refused lists the addresses that this test binary has tried to connect to, and "dns" if it has tried a query.
func Refused() []string {
	refused.Lock()
	defer refused.Unlock()
	return slices.Clone(refused.addresses)
}
