# For `promtool test rules`, at Prometheus's default scrape interval.
rule_files: [../../../configs/prometheus-alerts.yml, ../../../configs/prometheus-archive-alerts.yml]
evaluation_interval: 61s
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="archive-gryadka"}', values: 1+0x40}
      - {series: 'gryadka_archive_lag_seconds{job="archive-gryadka"}', values: 2+0x40}
      # p3 is partitioned.
      - {series: 'up{job="gryadka",instance="p1"}', values: 1+0x20}
      - {series: 'up{job="gryadka",instance="p3"}', values: 1+0x20}
      - {series: 'gryadka_fault_tolerance{job="gryadka",instance="p1"}', values: 0+0x20}
      - {series: 'gryadka_fault_tolerance{job="gryadka",instance="p3"}', values: -1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="p3",cause="no_quorum"}', values: 1+0x20}
      - {series: 'gryadka_member_serving{job="gryadka",instance="p1",member="a3"}', values: 0+0x20}
      - {series: 'gryadka_member_serving{job="gryadka",instance="p3",member="a1"}', values: 0+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="p3",outcome="unknown"}', values: 0+9x20}
      - {series: 'gryadka_deleted_keys{job="gryadka",instance="p1"}', values: 0+9000x20}
      - {series: 'gryadka_deleted_keys_oldest_seconds{job="gryadka",instance="p1"}', values: 60+60x20}
      - {series: 'gryadka_alarm_active{job="gryadka",instance="p1",alarm="NOSPACE"}', values: 1+0x20}
      - {series: 'gryadka_alarm_active{job="gryadka",instance="p1",alarm="CORRUPT"}', values: 0+0x20}
      - {series: 'gryadka_acceptor_blocks_writes{job="gryadka",instance="p1",acceptor="a2"}', values: 1+0x20}
      - {series: 'gryadka_acceptor_blocks_writes{job="gryadka",instance="p1",acceptor="a1"}', values: 0+0x20}
      - {series: 'gryadka_replica_blocks_writes{job="gryadka",instance="p1",replica="3"}', values: 1+0x20}
      - {series: 'gryadka_replica_blocks_writes{job="gryadka",instance="p1",replica="1"}', values: 0+0x20}
      - {series: 'gryadka_raft_term{job="gryadka",instance="p1"}', values: 5+0x20}
      # No alert from a leader of an earlier term.
      - {series: 'gryadka_raft_term{job="gryadka",instance="p3"}', values: 4+0x20}
      - {series: 'gryadka_replica_blocks_writes{job="gryadka",instance="p3",replica="2"}', values: 1+0x20}
      - {series: 'gryadka_memory_low{job="gryadka",instance="p1"}', values: 1+0x20}
      - {series: 'gryadka_memory_full{job="gryadka",instance="p1"}', values: 0+0x20}
      - {series: 'gryadka_memory_limits_clients{job="gryadka",instance="p1"}', values: 1+0x20}
      # No alert for many tombstones that are collected in time.
      - {series: 'gryadka_deleted_keys{job="gryadka-dev",instance="d"}', values: 900000+0x20}
      - {series: 'gryadka_deleted_keys_oldest_seconds{job="gryadka-dev",instance="d"}', values: 90+0x20}
      # No alerts for one failed request, a single node, or a real etcd.
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="p1",outcome="failed"}', values: 0+0x7 1+0x12}
      - {series: 'up{job="gryadka-dev",instance="d"}', values: 1+0x20}
      - {series: 'gryadka_fault_tolerance{job="gryadka-dev",instance="d"}', values: 0+0x20}
      - {series: 'etcd_server_has_leader{job="etcd",instance="e"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaNoQuorum"}', value: 1}
          - {labels: '{alertname="GryadkaNoFaultTolerance"}', value: 1}
          - {labels: '{alertname="GryadkaMemberNotServing"}', value: 1}
          - {labels: '{alertname="GryadkaUnknownOutcomes"}', value: 1}
          - {labels: '{alertname="GryadkaTombstoneBacklog"}', value: 1}
          - {labels: '{alertname="GryadkaAlarm"}', value: 1}
          - {labels: '{alertname="GryadkaWritesStalled"}', value: 1}
          - {labels: '{alertname="GryadkaAcceptorBlocksWrites"}', value: 1}
          - {labels: '{alertname="GryadkaMemoryLow"}', value: 1}
          - {labels: '{alertname="GryadkaMemoryFull"}', value: 1}
  # A long history needs no alert if it is compacted, or kept because it fits.
  - interval: 1m
    input_series:
      - {series: 'gryadka_v3_versions{job="gryadka-never"}', values: 2000000+0x40}
      - {series: 'gryadka_v3_keys{job="gryadka-never"}', values: 10+0x40}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="gryadka-never"}', values: 0+0x40}
      - {series: 'gryadka_v3_fits_history{job="gryadka-never"}', values: 0+0x40}
      - {series: 'gryadka_v3_versions{job="gryadka-fit"}', values: 2000000+0x40}
      - {series: 'gryadka_v3_keys{job="gryadka-fit"}', values: 10+0x40}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="gryadka-fit"}', values: 0+0x40}
      - {series: 'gryadka_v3_fits_history{job="gryadka-fit"}', values: 1+0x40}
      - {series: 'gryadka_v3_versions{job="gryadka-periodic"}', values: 2000000+0x40}
      - {series: 'gryadka_v3_keys{job="gryadka-periodic"}', values: 10+0x40}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="gryadka-periodic"}', values: 0+9x40}
      - {series: 'gryadka_v3_fits_history{job="gryadka-periodic"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GryadkaHistoryNotCompacted",alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{job="gryadka-never"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'up{job="archive-gryadka",instance="current"}', values: 1+0x10}
      - {series: 'gryadka_archive_lag_seconds{job="archive-gryadka",instance="current"}', values: 2+0x10}
      - {series: 'gryadka_archive_full_backup_delay_seconds{job="archive-gryadka",instance="current"}', values: 0+0x10}
      - {series: 'up{job="archive-gryadka",instance="stalled"}', values: 1+0x10}
      - {series: 'gryadka_archive_lag_seconds{job="archive-gryadka",instance="stalled"}', values: 0+60x10}
      - {series: 'gryadka_archive_full_backup_delay_seconds{job="archive-gryadka",instance="stalled"}', values: 3500+60x10}
      - {series: 'up{job="archive-gryadka",instance="down"}', values: 0+0x10}
      - {series: 'gryadka_archive_lag_seconds{job="archive-gryadka",instance="caspaxos"}', values: 600+60x10}
      - {series: 'gryadka_archive_only_full_backups{job="archive-gryadka",instance="caspaxos"}', values: 1+0x10}
      - {series: 'gryadka_archive_full_backup_delay_seconds{job="archive-gryadka",instance="caspaxos"}', values: 0+0x10}
      - {series: 'gryadka_archive_lag_seconds{job="archive-gryadka",instance="overdue"}', values: 600+60x10}
      - {series: 'gryadka_archive_only_full_backups{job="archive-gryadka",instance="overdue"}', values: 1+0x10}
      - {series: 'gryadka_archive_full_backup_delay_seconds{job="archive-gryadka",instance="overdue"}', values: 0+60x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="GryadkaArchiveBehind",instance="stalled"}', value: 1}
          - {labels: '{alertname="GryadkaArchiveBehind",instance="down"}', value: 1}
          - {labels: '{alertname="GryadkaArchiveBehind",instance="overdue"}', value: 1}
          - {labels: '{alertname="GryadkaArchiveFullBackupLate",instance="stalled"}', value: 1}
  # A short history needs an alert only if the mode fit has cut it.
  - interval: 1m
    input_series:
      - {series: 'gryadka_v3_history_age_seconds{job="gryadka-cut",instance="a"}', values: 900+0x20}
      - {series: 'gryadka_v3_fit_compactions_total{job="gryadka-cut",instance="b"}', values: 0+1x20}
      - {series: 'gryadka_v3_history_age_seconds{job="gryadka-new",instance="a"}', values: 0+60x20}
      - {series: 'gryadka_v3_fit_compactions_total{job="gryadka-new",instance="a"}', values: 0+0x20}
      - {series: 'gryadka_v3_history_age_seconds{job="gryadka-long",instance="a"}', values: 9000+0x20}
      - {series: 'gryadka_v3_fit_compactions_total{job="gryadka-long",instance="a"}', values: 0+1x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing",alertname="GryadkaHistoryShort"})
        eval_time: 610s
        exp_samples:
          - {labels: '{job="gryadka-cut"}', value: 1}
  # A full quota is not blamed on the quorum, and replaces its warning.
  - interval: 1m
    input_series:
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="quota"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="no_quorum"}', values: 0+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="quota_low"}', values: 1+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="a",outcome="failed"}', values: 0+9x20}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaQuotaFull",severity="critical"}', value: 1}
  # So does the quota's alarm.
  - interval: 1m
    input_series:
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="nospace_alarm"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="quota"}', values: 0+0x20}
      - {series: 'gryadka_alarm_active{job="gryadka",instance="a",alarm="NOSPACE"}', values: 1+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="quota_low"}', values: 1+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="a",outcome="failed"}', values: 0+9x20}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaAlarm",severity="critical"}', value: 1}
  # Full disks or memory are not blamed on the quorum either.
  - interval: 1m
    input_series:
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="disk"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="no_quorum"}', values: 1+0x20}
      - {series: 'gryadka_disk_full{job="gryadka",instance="a"}', values: 1+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="disk_low"}', values: 1+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="a",outcome="failed"}', values: 0+9x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="b",cause="others_full"}', values: 1+0x20}
      - {series: 'gryadka_fault_tolerance{job="gryadka",instance="b"}', values: -1+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="b",outcome="failed"}', values: 0+9x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="c",cause="memory"}', values: 1+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="c",outcome="failed"}', values: 0+9x20}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaDiskFull",instance="a",severity="warning"}', value: 1}
          - {labels: '{alertname="GryadkaWritesRejected",instance="a",severity="critical"}', value: 1}
          - {labels: '{alertname="GryadkaWritesRejected",instance="b",severity="critical"}', value: 1}
          - {labels: '{alertname="GryadkaWritesRejected",instance="c",severity="critical"}', value: 1}
    alert_rule_test:
      - eval_time: 610s
        alertname: GryadkaWritesRejected
        exp_alerts:
          - exp_labels: {job: gryadka, instance: a, cause: disk, severity: critical}
            exp_annotations: {summary: "Writes through a fail: its disk is full"}
          - exp_labels: {job: gryadka, instance: b, cause: others_full, severity: critical}
            exp_annotations: {summary: "Writes through b fail: the disks or memory of other members are full"}
          - exp_labels: {job: gryadka, instance: c, cause: memory, severity: critical}
            exp_annotations: {summary: "Writes through c fail: its memory is full"}
  - interval: 1m
    input_series:
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="data_directory"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="b",cause="data_directory"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 70s
        exp_samples:
          - {labels: '{alertname="GryadkaDataDirectoryGone",instance="a",severity="critical"}', value: 1}
  # A full CASPaxos node serves while a quorum has room.
  - interval: 1m
    input_series:
      - {series: 'gryadka_disk_full{job="gryadka",instance="a"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="disk"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaDiskFull",instance="a",severity="warning"}', value: 1}
    alert_rule_test:
      - eval_time: 610s
        alertname: GryadkaDiskFull
        exp_alerts:
          - exp_labels: {job: gryadka, instance: a, severity: warning}
            exp_annotations: {summary: "a: its disk is full"}
  # A lost quorum is reported, except by a Raft member under repair.
  - interval: 1m
    input_series:
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="no_quorum"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="disk"}', values: 0+0x20}
      - {series: 'gryadka_fault_tolerance{job="gryadka",instance="a"}', values: -1+0x20}
      - {series: 'gryadka_request_duration_seconds_count{job="gryadka",instance="a",outcome="failed"}', values: 0+9x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="raft",cause="no_quorum"}', values: 1+0x20}
      - {series: 'gryadka_repair_under_way{job="gryadka",instance="raft"}', values: 0+0x3 1+0x16}
      - {series: 'etcd_server_has_leader{job="gryadka",instance="raft"}', values: 1+0x20}
      # On CASPaxos, every node reports the repair of any acceptor.
      - {series: 'gryadka_health_fault{job="gryadka",instance="caspaxos",cause="no_quorum"}', values: 1+0x20}
      - {series: 'gryadka_repair_under_way{job="gryadka",instance="caspaxos"}', values: 0+0x3 1+0x16}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaNoQuorum",instance="a",severity="critical"}', value: 1}
          - {labels: '{alertname="GryadkaUnknownOutcomes",instance="a",severity="warning"}', value: 1}
          - {labels: '{alertname="GryadkaNoQuorum",instance="caspaxos",severity="critical"}', value: 1}
  # The warnings.
  - interval: 1m
    input_series:
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="quota_low"}', values: 1+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="b",cause="quota_low"}', values: 1+0x20}
      - {series: 'gryadka_health_fault{job="gryadka",instance="a",cause="quota"}', values: 0+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="disk_low"}', values: 1+0x20}
      - {series: 'gryadka_disk_full{job="gryadka",instance="a"}', values: 0+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="b",cause="safety_copy"}', values: 1+0x20}
      - {series: 'gryadka_health_warning{job="gryadka",instance="b",cause="certificates"}', values: 1+0x20}
      # No alerts for a short peak, a deleted copy, a renewal in progress, or another job.
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="certificates"}', values: 0+0x8 1+0x11}
      - {series: 'gryadka_health_warning{job="gryadka",instance="b",cause="disk_low"}', values: 0+0x7 1+0x12}
      - {series: 'gryadka_health_warning{job="gryadka",instance="a",cause="safety_copy"}', values: 1+0x5 0+0x14}
      - {series: 'gryadka_health_warning{job="etcd",instance="e",cause="disk_low"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaQuotaLow",severity="warning"}', value: 1}
          - {labels: '{alertname="GryadkaDiskLow",instance="a",severity="warning"}', value: 1}
          - {labels: '{alertname="GryadkaSafetyCopy",instance="b",severity="warning"}', value: 1}
          - {labels: '{alertname="GryadkaCertificateFilesUnusable",instance="b",severity="warning"}', value: 1}
  # Client certificates. Time starts at 0, and two weeks are 1,209,600 s.
  - interval: 1m
    input_series:
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="gryadka",instance="a",issuer="CN=old"}', values: 1200000+0x20}
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="gryadka",instance="b",issuer="CN=old"}', values: 300+0x20}
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="gryadka",instance="b",issuer="CN=new"}', values: 9000000+0x20}
      - {series: 'gryadka_client_certificate_renewal_timestamp_seconds{job="gryadka",instance="b",issuer="CN=old"}', values: 0+0x20}
      # No alerts for short-lived certificates, a later expiry, a client that has left, or another job.
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="gryadka-dev",instance="d",issuer="CN=daily"}', values: 80000+0x20}
      - {series: 'gryadka_client_certificate_renewal_timestamp_seconds{job="gryadka-dev",instance="d",issuer="CN=daily"}', values: 58400+0x20}
      - {series: 'gryadka_certificate_end_timestamp_seconds{job="gryadka-dev",instance="d"}', values: 80000+0x20}
      - {series: 'gryadka_certificate_renewal_timestamp_seconds{job="gryadka-dev",instance="d"}', values: 58400+0x20}
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="gryadka-dev",instance="d",issuer="CN=new"}', values: 1220000+0x20}
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="gryadka-dev",instance="d",issuer="CN=old"}', values: 300+0x5 stale}
      - {series: 'gryadka_client_certificate_end_timestamp_seconds{job="etcd",instance="e",issuer="CN=old"}', values: 300+0x20}
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing",alertname!="GryadkaArchiveBehind"})
        eval_time: 610s
        exp_samples:
          - {labels: '{alertname="GryadkaClientCertificateEnds",job="gryadka",severity="warning"}', value: 1}
