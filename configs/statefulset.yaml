# Three members that serve etcd v3 at gryadka-client:2379, without authentication
# (docs/containers.md):
#
#   kubectl apply -f configs/statefulset.yaml
apiVersion: v1
kind: Service
metadata: {name: gryadka}
spec:
  clusterIP: None
  # Members must find one another before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: gryadka}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata: {name: gryadka-client}
spec:
  selector: {app.kubernetes.io/name: gryadka}
  ports:
    - {name: client, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: gryadka}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: gryadka}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: gryadka}
spec:
  serviceName: gryadka
  # Changing this does not change the members.
  replicas: 3
  # No member is ready without the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: gryadka}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gryadka}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: gryadka}
      containers:
        - name: gryadka
          image: gryadka:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOMAIN, value: gryadka.$(NAMESPACE).svc}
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
            - --self-repair
            # The default would count all cores of the host.
            - --threads=1
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Loading a large store takes minutes.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            failureThreshold: 360
          # It passes without a quorum and during a repair, when a restart would not help.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: "1", memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/gryadka}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
