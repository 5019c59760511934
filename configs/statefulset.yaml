# Three members that serve etcd v3 at gryadka-client:2379, without authentication. The membership
# is fixed, and a pod is updated when you delete it (docs/etcd/containers.md).
#
#   kubectl apply -f configs/statefulset.yaml
#
# It is rendered from configs/chart by `UPDATE=1 tests/chart/check.sh`.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gryadka
  labels:
    app.kubernetes.io/name: "gryadka"
    app.kubernetes.io/instance: "gryadka"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: gryadka
---
apiVersion: v1
kind: Service
metadata:
  name: gryadka
  labels:
    app.kubernetes.io/name: "gryadka"
    app.kubernetes.io/instance: "gryadka"
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # Members must find one another before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: gryadka
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: gryadka-client
  labels:
    app.kubernetes.io/name: "gryadka"
    app.kubernetes.io/instance: "gryadka"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: gryadka
  ports:
    - {name: client, port: 2379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gryadka
  labels:
    app.kubernetes.io/name: "gryadka"
    app.kubernetes.io/instance: "gryadka"
spec:
  serviceName: gryadka
  replicas: 3
  # No member is ready without the others.
  podManagementPolicy: Parallel
  # Kubernetes' own rollout would delete a ready pod while another one is down.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels:
      app.kubernetes.io/name: gryadka
  template:
    metadata:
      labels:
        app.kubernetes.io/name: gryadka
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: gryadka
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: gryadka
      containers:
        - name: gryadka
          image: gryadka:0.10.0
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOMAIN, value: gryadka.$(NAMESPACE).svc}
            # Without a limit, this is the node's allocatable memory, which cgroup v2 hides from a pod.
            - name: GRYADKA_MEMORY_LIMIT_BYTES
              valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: "1"}}
          command:
            - etcd
            - --name=$(POD)
            - --data-dir=/var/lib/gryadka/etcd
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --listen-dashboard-urls=http://127.0.0.1:8200
            - --advertise-client-urls=http://$(POD).$(DOMAIN):2379
            - --initial-advertise-peer-urls=http://$(POD).$(DOMAIN):2380
            - --initial-cluster=gryadka-0=http://gryadka-0.$(DOMAIN):2380,gryadka-1=http://gryadka-1.$(DOMAIN):2380,gryadka-2=http://gryadka-2.$(DOMAIN):2380
            - --auto-compaction-retention=1h
            - --threads=1
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Loading a large store takes minutes.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 900
          # It passes without a quorum and during a repair, when a restart would not help.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          # The Service must stop sending new connections before the server refuses them.
          lifecycle:
            preStop:
              exec: {command: [sleep, "3"]}
          resources:
            requests:
              cpu: "1"
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /var/lib/gryadka}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
