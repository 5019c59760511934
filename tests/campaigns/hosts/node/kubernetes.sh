# shellcheck shell=bash disable=SC2154
# Part of real-node.sh: makes a Kubernetes cluster of the hosts.

# load_kubernetes N [control-plane]
load_kubernetes() {
  local version file programs=(kube-apiserver kube-controller-manager kube-scheduler)
  version=$("$KUBE_PREFIX/bin/kubeadm" version -o short) && version=${version%%[-+]*}
  [[ -e $images/localhost-pause-1.tar ]] || do_wrap localhost/pause:1 "$REAL_NODE/pause" >/dev/null
  do_load "$1" "$images/localhost-pause-1.tar"
  file=$images/localhost-coredns-$version.tar
  [[ -e $file ]] || do_wrap "localhost/coredns:$version$(printf " localhost/%s:$version" "${programs[@]}")" \
    "$KUBE_PREFIX/bin/coredns" "${programs[@]/#/$KUBE_PREFIX/bin/}" >/dev/null
  [[ ${2:-} != *control-plane* ]] || do_load "$1" "$file"
  echo "$version"
}

# Starts kube-proxy, and offers the host's directories as volumes. Each one is used only once.
equip() {
  local m
  on 1 cat /etc/kubernetes/admin.conf | on "$1" sh -c 'cat >/etc/kube-proxy.conf && systemctl start kube-proxy'
  for m in {1..24}; do cat <<END; done | on 1 kubectl create -f - >/dev/null
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: node$1-$m}
spec:
  {storageClassName: local, capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], local: {path: /var/volumes/$m},
   nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node$1]}]}]}}}
END
  on 1 kubectl wait --for=condition=Ready --timeout=3m "node/node$1"
}

registration='nodeRegistration: {taints: [], imagePullPolicy: Never, ignorePreflightErrors: [SystemVerification]}'
token=abcdef.0123456789abcdef certificate_key=$(printf '%064d' 0)

do_init() {
  local version edit patient='{extraArgs: [{name: leader-elect-lease-duration, value: 90s},
    {name: leader-elect-renew-deadline, value: 60s}, {name: leader-elect-retry-period, value: 10s}]}'
  # Within the lab's share of the CPU, the first control plane weighs as much as two other hosts.
  echo 2048 >"$(awk '$1 ~ /^cpu(,|$)/ { print $2 }' "$state/cgroups")/node1/cpu.shares"
  version=$(load_kubernetes 1 control-plane)
  on 1 tee /etc/kubeadm.yaml >/dev/null <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.77.0.1}
bootstrapTokens: [{token: $token}]
certificateKey: "$certificate_key"
patches: {directory: "$1"}
$registration
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $version
imageRepository: localhost
controlPlaneEndpoint: 10.77.0.1:6443
encryptionAlgorithm: ECDSA-P256
networking: {serviceSubnet: 10.79.0.0/16}
apiServer: {extraArgs: [{name: allow-privileged, value: "false"}]}
# With the usual ten seconds, they exit when the machine is busy.
controllerManager: $patient
scheduler: $patient
dns: {imageTag: $version}
proxy: {disabled: true}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 0%, imagefs.available: 0%}
END
  on 1 kubeadm init --config /etc/kubeadm.yaml --upload-certs
  # There is no upstream name server, so CoreDNS itself denies all other names.
  edit='sub("forward [^}]*}"; "") | sub(" loop"; "") | sub("^.:53"; "cluster.local") + ". {\ntemplate ANY ANY {\nrcode NXDOMAIN\n}\n}\n"'
  [[ ${DNS_CACHE:-} != on ]] || edit+=' | sub("cache 30 {[^}]*}"; "cache 30")'
  # conda's CoreDNS is too old for kubeadm's way of turning the cache off.
  edit+=' | sub("cache 30 {[^}]*}"; "")'
  on 1 kubectl -n kube-system get configmap coredns -o json | jq ".data.Corefile |= ($edit)" | on 1 kubectl replace -f -
  on 1 kubectl -n kube-system patch deployment coredns -p '{"spec": {"template": {"spec": {"nodeName": "node1"}}}}'
  on 1 kubectl create -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
  equip 1
  on 1 kubectl -n kube-system rollout status --timeout=3m deployment/coredns
}

do_join() {
  local role=
  [[ -z ${2:-} ]] || role="controlPlane: {localAPIEndpoint: {advertiseAddress: 10.77.0.$1}, certificateKey: '$certificate_key'}"
  load_kubernetes "$1" "${role:+control-plane}" >/dev/null
  on "$1" tee /etc/kubeadm.yaml >/dev/null <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {bootstrapToken: {apiServerEndpoint: "10.77.0.1:6443", token: $token, unsafeSkipCAVerification: true}}
$registration
$role
patches: {directory: "${2:-}"}
END
  on "$1" kubeadm join --config /etc/kubeadm.yaml
  equip "$1"
}
