# promtool's tests of the alerts that only the chart has. check.sh renders rules.yml.
rule_files: [rules.yml]
evaluation_interval: 10m
tests:
  - name: backups succeed for two hours and then stop
    interval: 1m
    input_series:
      - series: kube_cronjob_created{namespace="shop",cronjob="main-gryadka-backup"}
        values: 0+0x400
      - series: kube_cronjob_status_last_successful_time{namespace="shop",cronjob="main-gryadka-backup"}
        values: 0+60x120 7200+0x280
    alert_rule_test:
      - {eval_time: 290m, alertname: GryadkaBackupTooOld, exp_alerts: []}
      - {eval_time: 290m, alertname: GryadkaBackupNotMonitored, exp_alerts: []}
      - eval_time: 320m
        alertname: GryadkaBackupTooOld
        exp_alerts: &old
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "gryadka/shop/main-gryadka: no backup has succeeded for 3 hours"}
  - name: no backup ever succeeds
    interval: 1m
    input_series:
      - series: kube_cronjob_created{namespace="shop",cronjob="main-gryadka-backup"}
        values: 0+0x400
    alert_rule_test:
      - {eval_time: 170m, alertname: GryadkaBackupTooOld, exp_alerts: []}
      - {eval_time: 200m, alertname: GryadkaBackupTooOld, exp_alerts: *old}
  - name: the metrics are missing
    interval: 1m
    alert_rule_test:
      - eval_time: 80m
        alertname: GryadkaBackupNotMonitored
        exp_alerts:
          - exp_labels: {namespace: shop, cronjob: main-gryadka-backup, severity: warning}
            exp_annotations:
              summary: "gryadka/shop/main-gryadka: the backup's CronJob is gone, or kube-state-metrics does not run"
  - name: the archive falls behind, catches up, and loses its pod
    interval: 1m
    input_series:
      - series: gryadka_archive_lag_seconds{job="gryadka-archive/shop/main-gryadka"}
        values: 1+0x30 60+60x30 1+0x30
      - series: gryadka_archive_full_backup_delay_seconds{job="gryadka-archive/shop/main-gryadka"}
        values: 0+60x90
    alert_rule_test:
      - {eval_time: 30m, alertname: GryadkaArchiveBehind, exp_alerts: []}
      - eval_time: 60m
        alertname: GryadkaArchiveBehind
        exp_alerts: &behind
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "gryadka/shop/main-gryadka: the archive is missing recent changes; see the log of main-gryadka-archive"
      - {eval_time: 80m, alertname: GryadkaArchiveBehind, exp_alerts: []}
      - {eval_time: 120m, alertname: GryadkaArchiveBehind, exp_alerts: *behind}
      - {eval_time: 50m, alertname: GryadkaArchiveFullBackupLate, exp_alerts: []}
      - eval_time: 70m
        alertname: GryadkaArchiveFullBackupLate
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "gryadka/shop/main-gryadka: the archive's full backup is an hour late; see the log of main-gryadka-archive"
  - name: an archive with only full backups is behind once the next one is overdue
    interval: 1m
    input_series:
      - series: gryadka_archive_lag_seconds{job="gryadka-archive/shop/main-gryadka"}
        values: 0+60x60
      - series: gryadka_archive_full_backup_delay_seconds{job="gryadka-archive/shop/main-gryadka"}
        values: 0+0x30 60+60x30
      - series: gryadka_archive_only_full_backups{job="gryadka-archive/shop/main-gryadka"}
        values: 1+0x60
    alert_rule_test:
      - {eval_time: 30m, alertname: GryadkaArchiveBehind, exp_alerts: []}
      - {eval_time: 60m, alertname: GryadkaArchiveBehind, exp_alerts: *behind}
  - name: all pods go away
    interval: 1m
    input_series:
      - series: up{job="gryadka/shop/main-gryadka",instance="main-gryadka-0"}
        values: 1+0x30
    alert_rule_test:
      - {eval_time: 30m, alertname: GryadkaNoMembers, exp_alerts: []}
      - eval_time: 60m
        alertname: GryadkaNoMembers
        exp_alerts:
          - exp_labels: {job: gryadka/shop/main-gryadka, severity: critical}
            exp_annotations:
              summary: "gryadka/shop/main-gryadka: no pod is running; see whether the pods can be scheduled"
  - name: only this release's full quota counts
    interval: 1m
    input_series:
      - series: gryadka_health_fault{job="gryadka/shop/main-gryadka",instance="main-gryadka-0",cause="quota"}
        values: 0+0x15 1+0x15
      - series: gryadka_health_fault{job="gryadka/shop/other",instance="other-0",cause="quota"}
        values: 1+0x30
    alert_rule_test:
      - {eval_time: 10m, alertname: GryadkaQuotaFull, exp_alerts: []}
      - eval_time: 20m
        alertname: GryadkaQuotaFull
        exp_alerts:
          - exp_labels: {job: gryadka/shop/main-gryadka, severity: critical}
            exp_annotations:
              summary: "gryadka/shop/main-gryadka is rejecting v3 writes: its quota is full; delete keys or raise the quota"
