# The values from which configs/statefulset.yaml is rendered. Its selector must stay as it is,
# because Kubernetes does not let an existing StatefulSet change it.
selectorLabels: {app.kubernetes.io/name: gryadka}
hooks: {enabled: false}
networkPolicy: {enabled: false}
