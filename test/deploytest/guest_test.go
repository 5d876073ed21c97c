//go:build deploy

package deploytest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// guest is a Debian machine from scripts/ensure-guest. It can reach only three ports of its site.
type guest struct {
	site     *site
	cutPower func()
}

// The kernel's flags save time under emulation.
const qemu = `qemu-system-x86_64 -accel tcg,thread=multi -cpu qemu64 -smp 2 -m 3072 -nodefaults -display none -serial file:console
-kernel "$CHECKOUT/bin/guest/kernel" -initrd "$CHECKOUT/bin/guest/initrd"
-append 'root=/dev/vda rw console=ttyS0 net.ifnames=0 quiet mitigations=off norandmaps tsc=reliable clocksource=tsc
cryptomgr.notests init_on_alloc=0 apparmor=0 audit=0'
-drive file=root.qcow2,if=virtio -drive file=second.img,format=raw,if=virtio -drive file=files.img,format=raw,if=virtio
-device virtio-rng-pci -device virtio-net-pci,netdev=n,romfile=
-netdev "user,id=n,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:22-:22,hostfwd=tcp:127.0.0.1:10250-:10250,hostfwd=tcp:127.0.0.1:8080-:30080$(
for port in 5432 6443 9000; do echo -n ",guestfwd=tcp:$OUTSIDE:$port-cmd:socat - TCP:$OUTSIDE:$port,,nodelay"; done)"`

const ssh = `ssh -F none -i "$CHECKOUT/bin/guest/key" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null ` +
	`-o LogLevel=ERROR -o KexAlgorithms=curve25519-sha256 -o ConnectTimeout=60 admin@127.0.0.1 `

// newGuest boots a new machine with the site's files. Loopback leads to its sshd, its kubelet and its node port.
func newGuest(t *testing.T, s *site) *guest {
	t.Helper()
	s.run(t, `qemu-img create -q -f qcow2 -b "$CHECKOUT/bin/guest/disk.img" -F raw root.qcow2
mke2fs -q -t ext4 second.img 64M
mke2fs -q -t ext4 -d files files.img 1G`)
	g := &guest{site: s}
	g.boot(t)
	return g
}

func (g *guest) boot(t *testing.T) {
	t.Helper()
	g.cutPower = g.site.launch(t, qemu)
	t.Cleanup(func() {
		if t.Failed() {
			_, _ = g.site.try(t, "tail console; "+ssh+"sudo journalctl --no-pager --lines 40 --unit countersign --unit kubelet")
		}
	})
	g.site.run(t, "until "+ssh+"true 2>/dev/null; do sleep 2; done")
}

// run runs a script as root in the guest. Each command is shown with the script's age in seconds.
func (g *guest) run(t *testing.T, script string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(g.site.dir, "script"), []byte(helpers+"PS4='+$SECONDS '; set -x\n"+script), 0o600))
	return g.site.run(t, ssh+`'cat >script && sudo -H bash -euo pipefail script 2>&1' <script`)
}
