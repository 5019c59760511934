{{- $name := include "gryadka.fullname" . }}
{{- $scheme := include "gryadka.scheme" . }}
{{- $given := list }}
{{- range .Values.extraEnv }}
{{- $given = append $given .name }}
{{- end }}
{{- $isRaft := eq .Values.protocol "raft" }}
{{- $probe := $isRaft | ternary "port: metrics" (printf "port: client, scheme: %s" (upper $scheme)) -}}
apiVersion: apps/v1
kind: StatefulSet
{{- $replicas := include "gryadka.renderedReplicas" . }}
metadata: {{- include "gryadka.metadata" (list . "") | nindent 2 }}
  {{- if .Values.hooks.enabled }}
  annotations:
    gryadka/values: {{ include "gryadka.values" . | quote }}
    gryadka/other-values: {{ include "gryadka.otherValues" . | quote }}
    {{- if ne (int $replicas) (int .Values.replicas) }}
    # Flux must not undo it when the hook lowers the replicas.
    helm.toolkit.fluxcd.io/driftDetection: disabled
    {{- end }}
  {{- end }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $replicas }}
  # No member is ready without the others.
  podManagementPolicy: Parallel
  # Kubernetes' own rollout would delete a ready pod while another one is down.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {{- include "gryadka.memberLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "gryadka.memberLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
        {{- if .Values.hooks.enabled }}
        gryadka-serving: "true"
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- include "gryadka.pod" . | nindent 6 }}
      {{- if .Values.affinity }}
      affinity: {{- toYaml .Values.affinity | nindent 8 }}
      {{- else if eq .Values.spread.hosts "require" }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "gryadka.memberLabels" . | nindent 18 }}
      {{- else if eq .Values.spread.hosts "prefer" }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "gryadka.memberLabels" . | nindent 20 }}
      {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
      {{- else if ne .Values.spread.zones "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "require" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "gryadka.memberLabels" . | nindent 14 }}
      {{- end }}
      {{- if and .Values.hooks.enabled (ne (include "gryadka.image" .) (include "gryadka.hooksImage" .)) }}
      initContainers:
        - name: tools
          image: {{ include "gryadka.hooksImage" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [bash, -c, 'install -D "$(command -v gryadkactl)" /tmp/tools/gryadkactl']
          resources: {{- toYaml .Values.hooks.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      {{- end }}
      containers:
        - name: gryadka
          image: {{ include "gryadka.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOMAIN, value: {{ $name }}.$(NAMESPACE).svc}
            {{- if not (or (has "GRYADKA_MEMORY_LIMIT_BYTES" $given) (and $isRaft (has "ETCD_MEMORY_LIMIT_BYTES" $given))) }}
            # Without a limit, this is the node's allocatable memory, which cgroup v2 hides from a pod.
            - name: GRYADKA_MEMORY_LIMIT_BYTES
              valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: "1"}}
            {{- end }}
            {{- if not (or $isRaft (has "GRYADKA_REDIS_ORDER" $given)) }}
            - {name: GRYADKA_REDIS_ORDER, value: {{ .Values.caspaxos.redisOrder }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          command:
            {{- if .Values.hooks.enabled }}
            - bash
            - /etc/gryadka/chart/start.sh
            {{- end }}
            {{- if $isRaft }}
            - etcd
            - --name=$(POD)
            - --data-dir=/var/lib/gryadka/etcd
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --listen-dashboard-urls={{ $scheme }}://127.0.0.1:8200
            - --advertise-client-urls={{ $scheme }}://$(POD).$(DOMAIN):2379
            - --initial-advertise-peer-urls={{ $scheme }}://$(POD).$(DOMAIN):2380
            {{- if not .Values.hooks.enabled }}
            - --initial-cluster={{ range $n := until (int .Values.replicas) }}{{ if $n }},{{ end }}{{ $name }}-{{ $n }}={{ $scheme }}://{{ $name }}-{{ $n }}.$(DOMAIN):2380{{ end }}
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - --cert-file=/etc/gryadka/tls/tls.crt
            - --key-file=/etc/gryadka/tls/tls.key
            {{- if .Values.tls.clientCertAuth }}
            - --trusted-ca-file=/etc/gryadka/tls/ca.crt
            - --client-cert-auth
            {{- end }}
            - --peer-cert-file=/etc/gryadka/tls/tls.crt
            - --peer-key-file=/etc/gryadka/tls/tls.key
            - --peer-trusted-ca-file=/etc/gryadka/tls/ca.crt
            - --peer-client-cert-auth
            {{- end }}
            - --auto-compaction-retention={{ include "gryadka.text" .Values.raft.autoCompactionRetention }}
            {{- else }}
            - gryadka
            {{- end }}
            - --threads={{ .Values.threads }}
            {{- range .Values.extraArgs }}
            - {{ include "gryadka.text" . | quote }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            {{- if $isRaft }}
            - {name: metrics, containerPort: 2381}
            {{- else }}
            - {name: admin, containerPort: 8200}
            - {name: redis, containerPort: 6379}
            {{- end }}
          # Loading a large store takes minutes.
          startupProbe:
            httpGet: {path: /livez, {{ $probe }}}
            periodSeconds: 2
            failureThreshold: 900
          # It passes without a quorum and during a repair, when a restart would not help.
          livenessProbe:
            httpGet: {path: /livez, {{ $probe }}}
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, {{ $probe }}}
            periodSeconds: 2
            timeoutSeconds: 5
          # The Service must stop sending new connections before the server refuses them.
          lifecycle:
            preStop:
              exec: {command: [sleep, "3"]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/gryadka}
            {{- include "gryadka.volumeMounts" . | nindent 12 }}
      volumes: {{- include "gryadka.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
