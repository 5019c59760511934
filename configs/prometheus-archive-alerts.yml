# Alerts for `gryadkactl backup --follow`. List this file under rule_files in prometheus.yml.
# They apply to jobs named archive-gryadka*, one per archive. The Helm chart has its own.
groups:
  - name: gryadka-archive
    rules:
      # An archive that gets only full backups is behind only if the next one is overdue.
      - alert: GryadkaArchiveBehind
        expr: >-
          (gryadka_archive_lag_seconds{job=~"archive-gryadka.*"} > 60
          unless (gryadka_archive_only_full_backups == 1 and gryadka_archive_full_backup_delay_seconds <= 60))
          or (up{job=~"archive-gryadka.*"} unless on (job, instance) gryadka_archive_lag_seconds)
          or absent(up{job=~"archive-gryadka.*"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.job }} is missing recent changes, or is not scraped; see its log"
      - alert: GryadkaArchiveFullBackupLate
        expr: gryadka_archive_full_backup_delay_seconds{job=~"archive-gryadka.*"} > 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the full backup is an hour late; see the log of the archive's process"
