// Package deploytest runs the Debian package under systemd, and the Helm chart on a kubelet, in a QEMU guest. Postgres, the
// upstream and Kubernetes' control plane run outside the guest, because emulation is slow. Start it with make test-deploy.
package deploytest
