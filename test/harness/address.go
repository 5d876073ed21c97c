package harness

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
)

// The ports are below the ephemeral range, so no outgoing connection takes one while a server restarts.
const lowestPort, highestPort = 10_000, 30_000

// reservations keeps sockets from the garbage collector, which would close them.
var reservations sync.Map

// FreeAddress returns a free loopback address. No process gets it from FreeAddress again until this one ends.
func FreeAddress(ctx context.Context) (string, error) {
	return freeAddressFrom(ctx, lowestPort+os.Getpid()%15_000)
}

// freeAddressFrom reserves a TCP port by holding the UDP port of the same number.
func freeAddressFrom(ctx context.Context, first int) (string, error) {
	var sockets net.ListenConfig
	for port := first; port < highestPort; port++ {
		address := fmt.Sprintf("127.0.0.1:%d", port)
		reservation, err := sockets.ListenPacket(ctx, "udp", address)
		if err != nil {
			continue
		}
		reservations.Store(port, reservation)
		if listener, err := sockets.Listen(ctx, "tcp", address); err == nil {
			return address, listener.Close()
		}
	}
	return "", fmt.Errorf("no free port below %d", highestPort)
}
