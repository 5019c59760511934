# Alerts for gryadka clusters. List this file under rule_files in prometheus.yml.
groups:
  - name: gryadka
    rules:
      - alert: GryadkaNodeDown
        expr: up{job="gryadka"} == 0
        for: 30s
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
      - alert: GryadkaNoLeader
        expr: etcd_server_has_leader == 0
        for: 10s
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot serve writes or linearizable reads"
      - alert: GryadkaAcceptorSilent
        expr: max by (acceptor) (gryadka_acceptor_silent_seconds) > 30
        annotations:
          summary: "acceptor {{ $labels.acceptor }} has not responded for 30 s"
      - alert: GryadkaUnknownOutcomes
        expr: sum by (instance) (rate(gryadka_request_duration_seconds_count{outcome=~"unknown|failed"}[1m])) > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has requests that fail or time out waiting for a quorum"
      - alert: GryadkaDiskFull
        expr: gryadka_disk_full == 1
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes: its disk is full"
      - alert: GryadkaSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }}: p99 fsync latency exceeds 100 ms"
      - alert: GryadkaCertificateEnds
        expr: gryadka_certificate_end_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "{{ $labels.instance }}: the certificate expires in less than two weeks"
      - alert: GryadkaChaosInForce
        expr: gryadka_chaos_in_force == 1
        for: 1h
        annotations:
          summary: "{{ $labels.instance }} has had fault injection active for an hour"
