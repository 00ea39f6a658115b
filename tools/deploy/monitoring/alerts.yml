# Prometheus alert rules for pando. They assume one job for each ensemble, with a name that starts with "pando".
# Each description is the remedy, and a runbook is the section of the manual that has the steps.
groups:
  - name: pando
    rules:
      - alert: PandoServerDown
        expr: up{job=~"pando.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: "Start the member. If it is running, its log says why it refuses the scrapes."
          runbook: "docs/operate/incidents.md#a-member-is-down"
      - alert: PandoNotServing
        expr: pando_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not serve clients; /readyz says why."
          description: "Usually there is no quorum. Repair the network, or bring the other members back with their data."
          runbook: "docs/operate/incidents.md#no-quorum"
      - alert: PandoMemberAway
        expr: pando_member_state == 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The leader has lost contact with server {{ $labels.member }}."
          description: "Start that member, and check that its peer port is open in both directions."
          runbook: "docs/operate/incidents.md#a-member-is-down"
      - alert: PandoLinkDown
        expr: >-
          pando_link_state == 2 and on (job, member) count_values by (job) ("member", pando_server_id)
          unless on (job, member) pando_member_state == 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The link between {{ $labels.instance }} and server {{ $labels.member }} is down."
          description: "Open the peer port in both directions before you stop any member."
          runbook: "docs/operate/incidents.md#a-link-is-down-or-loses-packets"
      - alert: PandoPacketLoss
        expr: (pando_link_recent_lost_packets >= 5) / pando_link_recent_packets >= 0.03
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses packets on its link to server {{ $labels.member }}."
          description: "Check the network of the member or link that pando doctor names."
          runbook: "docs/operate/incidents.md#a-link-is-down-or-loses-packets"
      - alert: PandoStalling
        expr: pando_recent_stalled_seconds >= 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not run for {{ $value | humanizeDuration }} of the last minute."
          description: "Check its CPU limit, steal time and swap."
          runbook: "docs/operate/incidents.md#sessions-expire"
      - alert: PandoMemberLagging
        expr: pando_member_state == 1 or (pando_member_lag_entries > 100000 and pando_member_state == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.member }} does not keep up with the leader."
          description: "Check that member's disk, its link to the leader, and the leader's free disk space."
          runbook: "docs/operate/incidents.md#a-member-never-catches-up"
      - alert: PandoFrequentElections
        expr: max by (job) (increase(pando_elections_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The ensemble keeps changing its leader."
          description: "Look for stalls of the members, and for packet loss between them."
          runbook: "docs/operate/incidents.md#sessions-expire"
      - alert: PandoDiverged
        expr: pando_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "The tree on {{ $labels.instance }} differs from the majority's."
          description: "Bring back any member that is down. Then quarantine this one's data, so that it resyncs."
          runbook: "docs/operate/incidents.md#a-member-has-diverged"
      - alert: PandoTwoEnsembles
        expr: count by (job) (count_values by (job) ("id", pando_ensemble_id > 0 and pando_voters)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The members belong to different ensembles, with different trees."
          description: "Stop the writers, and quarantine the data of the members that have the wrong tree."
          runbook: "docs/operate/incidents.md#empty-members-started-a-new-ensemble"
      - alert: PandoForeignClaim
        expr: pando_foreign_claim == 1
        labels: {severity: critical}
        annotations:
          summary: "Another ensemble claims {{ $labels.instance }} as its member."
          description: "If this member was wiped, quarantine its new tree and give it the ensemble's server lines."
          runbook: "docs/operate/incidents.md#a-wiped-server-started-its-own-tree"
      - alert: PandoDiskFilling
        expr: pando_disk_full == 0 and pando_disk_free_bytes < 4 * pando_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly down to its reserve."
          description: "Free up space, or lower logRetainBytes."
      - alert: PandoDiskFull
        expr: pando_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          description: "Free up space, enlarge the volume, or delete nodes (see pando du)."
          runbook: "docs/operate/incidents.md#the-disk-is-full"
      - alert: PandoMemoryFilling
        expr: max by (job) (pando_memory_tree_bytes / (pando_memory_tree_limit_bytes > 0)) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The tree takes {{ $value | humanizePercentage }} of its memory limit."
          description: "Delete nodes (see pando du), or raise memoryBudgetBytes on every member."
      - alert: PandoMemoryFull
        expr: max by (job) (pando_memory_full) == 1
        labels: {severity: critical}
        annotations:
          summary: "Writes that grow the tree are refused for lack of memory."
          description: "Delete nodes (see pando du), or give every member more memory."
          runbook: "docs/operate/incidents.md#the-memory-budget-is-used-up"
      - alert: PandoSlowLogSync
        expr: histogram_quantile(0.99, rate(pando_write_stage_duration_seconds_bucket{stage="log_sync"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncing the log on {{ $labels.instance }} takes {{ $value | humanizeDuration }}."
          description: "Find the busiest clients and the disk's other users, or give the log a disk of its own."
          runbook: "docs/operate/incidents.md#writes-are-slow"
      - alert: PandoWritesStalled
        expr: rate(pando_limit_hits_total{limit="storage_wait"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} keep waiting for its disk."
          description: "Find the busiest clients with pando top, and slow them down or use a faster disk."
          runbook: "docs/operate/incidents.md#writes-are-slow"
      - alert: PandoClockSkew
        expr: max by (job) (pando_clock_skew_seconds) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The members' clocks are {{ $value | humanizeDuration }} apart."
          description: "Correct the clock of the member that pando status names."
          runbook: "docs/operate/incidents.md#a-clock-is-wrong"
      - alert: PandoClientsRefused
        expr: increase(pando_limit_hits_total{limit=~"connections|sessions|client_memory|watches"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses clients at its limit on {{ $labels.limit }}."
          description: "Run pando doctor, which names the limit. Fix the client, or raise the limit."
          runbook: "docs/operate/incidents.md#clients-are-refused"
      - alert: PandoFileDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and pando_server_id
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: "Raise LimitNOFILE, or find the client that leaks connections."
      - alert: PandoCertificateExpiring
        expr: >
          pando_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
          unless pando_tls_certificate_due_timestamp_seconds > time()
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: "Renew it. No restart is needed."
          runbook: "docs/operate/security.md#renew-the-certificates"
      - alert: PandoCaExpiring
        expr: pando_tls_ca_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A CA that {{ $labels.instance }} trusts on its {{ $labels.port }} port expires within 30 days."
          description: "Its certificates expire with it, and the log names it. Replace it, or remove it if it is unused."
          runbook: "docs/operate/security.md#replace-the-ca"
      - alert: PandoCrlExpiring
        expr: >
          pando_tls_crl_expiry_timestamp_seconds - time() < 86400
          unless pando_tls_crl_due_timestamp_seconds > time()
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.port }} CRL of {{ $labels.instance }} expires within a day."
          description: "Replace it with a new CRL, or all certificates of its CA will be refused."
      - alert: PandoCertificateReloadFailed
        expr: pando_tls_last_reload_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not load its new TLS files, and would not restart."
          description: "The log names the file. Correct it before the next restart."
      - alert: PandoBackupOld
        expr: >
          min by (job) (pando_backup_age_seconds) > 26 * 3600
          unless min by (job) (pando_backup_age_seconds) < max by (job) (pando_backup_interval_seconds) + 2 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old."
          description: "Take a backup, and find out why they stopped. This alert needs at least one earlier backup."
          runbook: "docs/operate/backup.md"
      - alert: PandoBackupFailed
        expr: increase(pando_backup_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.instance }} has failed."
          description: "The log says why. Often backupDir is full."
      - alert: PandoBackupCommandFailing
        expr: pando_backup_command_failed == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backups of {{ $labels.instance }} do not leave the host."
          description: "Correct backupCommand. The log has the end of its output."
      - alert: PandoHistoryStopped
        expr: pando_history_enabled == 1 and pando_history_recording == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost its history and records none, so it cannot restore."
          description: "Free up or repair its disk. The log gives the cause."
          runbook: "docs/use/history.md"
      - alert: PandoHistoryGap
        expr: pando_history_gap_age_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a new gap in its history, and cannot restore what that hides."
          description: "pando history status shows the gap. Use another member, which may have none."
      - alert: PandoAuditBlocked
        expr: pando_audit_blocked == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes at {{ $labels.instance }} are blocked by its audit log."
          description: "Free up the audit log's disk, or restart whatever reads standard error."
          runbook: "docs/operate/security.md#the-audit-log"
      - alert: PandoAuditDropped
        expr: increase(pando_audit_dropped_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.instance }} has lost lines."
          description: "It was blocked for too long. The other members' logs still record the writes."
