# Prometheus alert rules for pando. They assume one job for each ensemble, with a name that starts with "pando".
# docs/operate/operating.md says what to do about each.
groups:
  - name: pando
    rules:
      - alert: PandoServerDown
        expr: up{job=~"pando.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
      - alert: PandoNotServing
        expr: pando_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not serve clients; /readyz says why."
      - alert: PandoMemberAway
        expr: pando_member_state == 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The leader has lost contact with server {{ $labels.member }}."
      - alert: PandoMemberLagging
        expr: pando_member_state == 1 or (pando_member_lag_entries > 100000 and pando_member_state == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.member }} does not keep up with the leader."
      - alert: PandoFrequentElections
        expr: max by (job) (increase(pando_elections_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The ensemble keeps changing its leader."
      - alert: PandoDiverged
        expr: pando_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "The tree on {{ $labels.instance }} differs from the majority's."
      - alert: PandoTwoEnsembles
        expr: count by (job) (count_values by (job) ("id", pando_ensemble_id > 0 and pando_voters)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The members belong to different ensembles, with different trees."
      - alert: PandoForeignClaim
        expr: pando_foreign_claim == 1
        labels: {severity: critical}
        annotations:
          summary: "Another ensemble claims {{ $labels.instance }} as its member."
      - alert: PandoDiskFilling
        expr: pando_disk_full == 0 and pando_disk_free_bytes < 4 * pando_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly down to its reserve."
      - alert: PandoDiskFull
        expr: pando_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
      - alert: PandoMemoryFilling
        expr: max by (job) (pando_memory_tree_bytes / (pando_memory_tree_limit_bytes > 0)) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The tree takes {{ $value | humanizePercentage }} of its memory limit."
      - alert: PandoMemoryFull
        expr: max by (job) (pando_memory_full) == 1
        labels: {severity: critical}
        annotations:
          summary: "Writes that grow the tree are refused for lack of memory."
      - alert: PandoSlowLogSync
        expr: histogram_quantile(0.99, rate(pando_write_stage_duration_seconds_bucket{stage="log_sync"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncing the log on {{ $labels.instance }} takes {{ $value | humanizeDuration }}."
      - alert: PandoWritesStalled
        expr: rate(pando_limit_hits_total{limit="storage_wait"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} keep waiting for its disk."
      - alert: PandoClockSkew
        expr: max by (job) (pando_clock_skew_seconds) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The members' clocks are {{ $value | humanizeDuration }} apart."
      - alert: PandoClientsRefused
        expr: increase(pando_limit_hits_total{limit=~"connections|sessions|client_memory|watches"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses clients at its limit on {{ $labels.limit }}."
      - alert: PandoFileDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and pando_server_id
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
      - alert: PandoCertificateExpiring
        expr: pando_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} expires within 30 days."
      - alert: PandoCaExpiring
        expr: pando_tls_ca_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A CA that {{ $labels.instance }} trusts on its {{ $labels.port }} port expires within 30 days."
      - alert: PandoCrlExpiring
        expr: pando_tls_crl_expiry_timestamp_seconds - time() < 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.port }} CRL of {{ $labels.instance }} expires within a day."
      - alert: PandoCertificateReloadFailed
        expr: pando_tls_last_reload_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not load its new TLS files, and would not restart."
      - alert: PandoBackupOld
        expr: min by (job) (pando_backup_age_seconds) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old."
      - alert: PandoBackupFailed
        expr: increase(pando_backup_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.instance }} has failed."
      - alert: PandoBackupCommandFailing
        expr: pando_backup_command_failed == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backups of {{ $labels.instance }} do not leave the host."
      - alert: PandoHistoryStopped
        expr: pando_history_enabled == 1 and pando_history_recording == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost its history and records none, so it cannot restore."
      - alert: PandoHistoryGap
        expr: pando_history_gap_age_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a new gap in its history, and cannot restore what that hides."
      - alert: PandoAuditBlocked
        expr: pando_audit_blocked == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes at {{ $labels.instance }} are blocked by its audit log."
      - alert: PandoAuditDropped
        expr: increase(pando_audit_dropped_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.instance }} has lost lines."
