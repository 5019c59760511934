# Alerts for gryadka clusters. List this file under rule_files in prometheus.yml.
# They apply to jobs named gryadka*, one per cluster, scraped at least once a minute.
# Severities: critical if requests fail now or data is at risk, warning if someone must act before
# that happens, and info otherwise.
groups:
  - name: gryadka
    rules:
      - alert: GryadkaNodeDown
        expr: up{job=~"gryadka.*"} == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
      - alert: GryadkaNoLeader
        expr: etcd_server_has_leader{job=~"gryadka.*"} == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot serve writes or linearizable reads"
      - alert: GryadkaNoQuorum
        # A full member, or a Raft member under repair, may be unable to use a quorum that exists.
        expr: >-
          max without (cause) (gryadka_health_fault{job=~"gryadka.*",cause="no_quorum"}) == 1
          unless on (job, instance) gryadka_health_fault{cause=~"disk|memory"} == 1
          unless on (job, instance) (gryadka_repair_under_way == 1 and etcd_server_has_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a quorum"
      - alert: GryadkaNoFaultTolerance
        # A cluster of one node is not expected to have any.
        expr: min by (job) (gryadka_fault_tolerance{job=~"gryadka.*"} >= 0) == 0 and count by (job) (up{job=~"gryadka.*"}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the next failure stops the cluster"
      - alert: GryadkaMemberNotServing
        expr: min by (job, member) (gryadka_member_serving{job=~"gryadka.*"} and on (job, instance) gryadka_fault_tolerance{job=~"gryadka.*"} >= 0) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: member {{ $labels.member }} is not serving; see gryadkactl status"
      - alert: GryadkaWritesStalled
        # A leader that was cut off and replaced does not count.
        expr: max by (job, replica) (gryadka_replica_blocks_writes{job=~"gryadka.*"} and on (job, instance) (gryadka_raft_term{job=~"gryadka.*"} == on (job) group_left () max by (job) (gryadka_raft_term{job=~"gryadka.*"}))) == 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: writes have waited for over 10 s; check the link to replica {{ $labels.replica }} and its disk"
      - alert: GryadkaAcceptorBlocksWrites
        expr: max by (job, instance, acceptor) (gryadka_acceptor_blocks_writes{job=~"gryadka.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: writes have failed for over 10 s; check the link to acceptor {{ $labels.acceptor }} and its disk"
      - alert: GryadkaAcceptorSilent
        expr: max by (job, acceptor) (gryadka_acceptor_silent_seconds{job=~"gryadka.*"}) > 30
        labels: {severity: warning}
        annotations:
          summary: "acceptor {{ $labels.acceptor }} has not responded for 30 s"
      - alert: GryadkaUnknownOutcomes
        # Writes that are rejected for lack of space or by an alarm have alerts of their own.
        expr: >-
          sum by (job, instance) (rate(gryadka_request_duration_seconds_count{job=~"gryadka.*",outcome=~"unknown|failed"}[3m])) > 0
          unless on (job, instance) gryadka_health_fault{cause!~"no_quorum|closed"} == 1
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has requests that fail or time out; see gryadkactl status and its log"
      - alert: GryadkaWritesRejected
        expr: gryadka_health_fault{job=~"gryadka.*",cause=~"disk|memory|others_full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Writes through {{ $labels.instance }} fail:
            {{ if eq $labels.cause "others_full" }}the disks or memory of other members are full{{ else }}its {{ $labels.cause }} is full{{ end }}
      - alert: GryadkaDataDirectoryGone
        expr: max without (cause) (gryadka_health_fault{job=~"gryadka.*",cause="data_directory"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "the data directory of {{ $labels.instance }} was deleted, moved or mounted over; save a backup before you restart it"
      - alert: GryadkaQuotaLow
        expr: >-
          max by (job) (gryadka_health_warning{job=~"gryadka.*",cause="quota_low"}) == 1
          unless on (job) gryadka_health_fault{cause=~"quota|nospace_alarm"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has used over 80% of its quota, or too much to undo a delete of all keys; delete keys or raise the quota"
      - alert: GryadkaQuotaFull
        # In the compaction mode fit. In the other modes, a full quota raises GryadkaAlarm.
        expr: max by (job) (gryadka_health_fault{job=~"gryadka.*",cause="quota"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is rejecting v3 writes: its quota is full; delete keys or raise the quota"
      - alert: GryadkaDiskLow
        expr: >-
          max without (cause) (gryadka_health_warning{job=~"gryadka.*",cause="disk_low"}) == 1
          unless on (job, instance) gryadka_disk_full == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space, or has too little to undo a delete of all keys"
      - alert: GryadkaDiskFull
        expr: gryadka_disk_full{job=~"gryadka.*"} == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its disk is full"
      - alert: GryadkaMemoryLow
        expr: gryadka_memory_low{job=~"gryadka.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of memory; `gryadkactl status` shows what takes the most of it"
      - alert: GryadkaMemoryFull
        expr: gryadka_memory_full{job=~"gryadka.*"} + gryadka_memory_limits_clients > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its memory is full or nearly full"
      - alert: GryadkaAlarm
        expr: max by (job, alarm) (gryadka_alarm_active{job=~"gryadka.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is rejecting v3 writes: the {{ $labels.alarm }} alarm is active"
      - alert: GryadkaTombstoneBacklog
        # Raise the ten minutes if collection.retain_ms is longer than five.
        expr: max by (job) (gryadka_deleted_keys{job=~"gryadka.*"}) > 10000 and max by (job) (gryadka_deleted_keys_oldest_seconds{job=~"gryadka.*"}) > 600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} deleted keys are not being collected, usually because an acceptor is away; start its node, or run gryadkactl acceptors shrink"
      - alert: GryadkaHistoryNotCompacted
        expr: max by (job) (gryadka_v3_versions{job=~"gryadka.*"} - gryadka_v3_keys) > 1000000 and max by (job) (changes(etcd_debugging_mvcc_compact_revision{job=~"gryadka.*"}[6h])) == 0 unless max by (job) (gryadka_v3_fits_history) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps {{ $value }} old versions of keys, and nobody compacts them; turn on automatic compaction, which ends undo for the history that it discards"
      - alert: GryadkaHistoryShort
        expr: max by (job) (gryadka_v3_history_age_seconds{job=~"gryadka.*"}) < 3600 and sum by (job) (increase(gryadka_v3_fit_compactions_total[1h])) > 0
        for: 1m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.job }} has room for only {{ $value | humanizeDuration }} of history, so undo reaches no further back; the members' logs say which limit is short"
      - alert: GryadkaMemoryExhausted
        expr: sum by (job, instance) (rate(gryadka_memory_rejected_total{job=~"gryadka.*"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is rejecting requests for lack of memory; `gryadkactl clients` shows whose"
      - alert: GryadkaRestoreUnfinished
        expr: min by (job) (gryadka_restoring{job=~"gryadka.*"}) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is rejecting clients: a restore is unfinished"
      - alert: GryadkaSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"gryadka.*"}[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: p99 fsync latency exceeds 100 ms"
      - alert: GryadkaStoreDamaged
        expr: gryadka_repair_under_way{job=~"gryadka.*"} + gryadka_scrub_found_damage > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the store is damaged and has not been repaired"
      - alert: GryadkaSafetyCopy
        expr: max without (cause) (gryadka_health_warning{job=~"gryadka.*",cause="safety_copy"}) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps a safety copy, which may hold acknowledged writes; check the cluster's data, then delete the copy"
      - alert: GryadkaCertificateFilesUnusable
        expr: max without (cause) (gryadka_health_warning{job=~"gryadka.*",cause="certificates"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not restart with its certificate files; its log says why"
      - alert: GryadkaCertificateEnds
        expr: gryadka_certificate_end_timestamp_seconds{job=~"gryadka.*"} - time() < 14 * 86400 unless gryadka_certificate_renewal_timestamp_seconds > time()
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate expires in less than two weeks"
      - alert: GryadkaClientCertificateEnds
        expr: min by (job) (gryadka_client_certificate_end_timestamp_seconds{job=~"gryadka.*"} unless gryadka_client_certificate_renewal_timestamp_seconds > time()) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: a connected client's certificate expires in less than two weeks; gryadkactl clients names it"
      - alert: GryadkaChaosInForce
        expr: gryadka_chaos_in_force{job=~"gryadka.*"} == 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} has had fault injection active for an hour"
