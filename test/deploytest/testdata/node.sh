# Makes the guest a Kubernetes node. /mnt has the programs, the images and the kubeconfig.
modprobe -a overlay br_netfilter nf_conntrack
sysctl net.ipv4.ip_forward=1
mkdir -p /etc/cni/net.d /srv/volume0 /srv/volume1
cat >/etc/containerd/config.toml <<'END'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = {SystemdCgroup = true}
END
cat >/etc/cni/net.d/pods.conflist <<'END'
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "bridge", "isDefaultGateway": true, "ipMasq": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
END
systemctl start containerd

# This image is both the pods' sandbox and a sidecar.
tar -cf layer.tar -C /bin busybox
cat >config.json <<END
{"os": "linux", "architecture": "amd64", "config": {"Entrypoint": ["/busybox", "sh", "-c", "trap exit TERM; /busybox sleep 1d & wait"]},
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c-64)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["localhost/busybox:1"], "Layers": ["layer.tar"]}]' >manifest.json
tar -c manifest.json config.json layer.tar | ctr -n k8s.io images import -
for version in 1.2.3 1.3.0; do
  ctr -n k8s.io images import /mnt/$version.tar
  ctr -n k8s.io images tag docker.io/library/countersign:$version registry.example.com/countersign:$version
done

cat >/etc/kubelet.yaml <<'END'
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
runtimeRequestTimeout: 10m
imageGCHighThresholdPercent: 100
END
systemd-run --unit kubelet /mnt/kubelet --config /etc/kubelet.yaml --kubeconfig /mnt/kubeconfig --node-ip 10.0.2.15 --housekeeping-interval 60s
systemd-run --unit kube-proxy /mnt/kube-proxy --kubeconfig /mnt/kubeconfig --cluster-cidr 10.244.0.0/24
