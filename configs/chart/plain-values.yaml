# The values from which configs/statefulset.yaml is rendered. Its selector is that of release 0.4.0,
# because Kubernetes does not let an existing StatefulSet change it.
selectorLabels: {app.kubernetes.io/name: gryadka}
hooks: {enabled: false}
networkPolicy: {enabled: false}
