# Runs kubeadm's static pod on this image (docs/containers.md):
#
#   kubeadm init --patches configs/kubeadm-patches
spec:
  containers:
    - name: etcd
      image: gryadka:latest
      imagePullPolicy: IfNotPresent
      env:
        - {name: GRYADKA_SELF_REPAIR, value: "true"}
      # Only root can read kubeadm's keys and data directory.
      securityContext: {runAsUser: 0, runAsGroup: 0}
