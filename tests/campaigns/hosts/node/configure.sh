# shellcheck shell=bash disable=SC2154
# Part of real-node.sh: the configuration of a new host.

# Writes the files of a new host into the current directory.
configure() {
  local n=$1 unit m
  echo "node$n" >etc/hostname && tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
  echo 'nameserver 127.0.0.1' >etc/resolv.conf
  { echo 127.0.0.1 localhost && for m in {1..9}; do echo "10.77.0.$m node$m"; done; } >etc/hosts
  for unit in systemd-{sysctl,binfmt,modules-load,remount-fs,random-seed,pstore,logind}.service {getty,timers}.target \
    proc-sys-fs-binfmt_misc.{auto,}mount sys-kernel-{config,debug,tracing}.mount {dev-hugepages,sys-fs-fuse-connections}.mount \
    e2scrub_reap.service systemd-journald-audit.socket; do ln -sf /dev/null "etc/systemd/system/$unit"; done
  rm -f etc/systemd/system/*.wants/docker.*
  put etc/docker/daemon.json <<<'{"storage-driver": "overlay2"}'
  mkdir -p usr/local/lib/docker/cli-plugins && ln -s /opt/kube/bin/docker-compose usr/local/lib/docker/cli-plugins
  put etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  # No container is better protected from the OOM killer than the caller.
  restrict_oom_score_adj = true
  cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
END
  put etc/cni/net.d/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "dataDir": "/run/cni", "subnet": "10.78.$n.0/24", "routes": [{"dst": "10.76.0.0/14"}]}}]}
END
  put etc/systemd/system/kubelet.service <<END
[Unit]
After=containerd.service
Wants=kube-proxy.service
ConditionPathExists=/var/lib/kubelet/config.yaml
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/opt/kube/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
  --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --node-ip=10.77.0.$n --oom-score-adj=0 \$KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=3
END
  ln -s ../kubelet.service etc/systemd/system/multi-user.target.wants/
  put etc/systemd/system/kube-proxy.service <<END
[Unit]
ConditionPathExists=/etc/kube-proxy.conf
[Service]
ExecStart=/opt/kube/bin/kube-proxy --kubeconfig=/etc/kube-proxy.conf --cluster-cidr=10.78.0.0/16 --oom-score-adj=0 \\
  --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
Restart=always
RestartSec=3
END
  mkdir -p opt/kube shared old var/volumes/{1..24}
}
