# Runs kubeadm's static pod on this image (docs/etcd/containers.md):
#
#   kubeadm init --patches configs/kubeadm-patches
#
# With --config, set patches.directory in that file instead.
spec:
  containers:
    - name: etcd
      # kubeadm upgrade reads this tag as etcd's version. It fails on a tag that is not a version,
      # and keeps the old pod if the tag is above that of its own etcd (3.6.5-0 in kubeadm 1.34).
      image: gryadka:0.10.0
      imagePullPolicy: IfNotPresent
      # Only root can read kubeadm's keys and data directory.
      securityContext: {runAsUser: 0, runAsGroup: 0}
