# For `promtool test rules`. Each alert has a job of its own: in the first test it fires there, and in the second,
# with slightly different input, it does not.
rule_files: [../../tools/deploy/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: every alert fires
    interval: 1m
    input_series:
      # PandoServerDown
      - {series: 'up{job="pando1",instance="a"}', values: 0x40}
      # PandoNotServing
      - {series: 'pando_serving{job="pando2",instance="a"}', values: 0x40}
      # PandoMemberAway
      - {series: 'pando_member_state{job="pando3",instance="a",member="2"}', values: 2x40}
      # PandoLinkDown
      - {series: 'pando_link_state{job="pando41",instance="a",member="2"}', values: 2x40}
      - {series: 'pando_server_id{job="pando41",instance="b"}', values: 2x40}
      # PandoPacketLoss
      - {series: 'pando_link_recent_lost_packets{job="pando42",instance="a",member="2"}', values: 100x40}
      - {series: 'pando_link_recent_packets{job="pando42",instance="a",member="2"}', values: 1000x40}
      # PandoStalling
      - {series: 'pando_recent_stalled_seconds{job="pando43",instance="a"}', values: 30x40}
      # PandoMemberLagging
      - {series: 'pando_member_state{job="pando4",instance="a",member="2"}', values: 0x40}
      - {series: 'pando_member_lag_entries{job="pando4",instance="a",member="2"}', values: 200000x40}
      # PandoFrequentElections
      - {series: 'pando_elections_total{job="pando5",instance="a"}', values: 0+1x40}
      # PandoDiverged
      - {series: 'pando_diverged{job="pando6",instance="a"}', values: 1x40}
      # PandoTwoEnsembles
      - {series: 'pando_ensemble_id{job="pando7",instance="a"}', values: 7x40}
      - {series: 'pando_voters{job="pando7",instance="a"}', values: 3x40}
      - {series: 'pando_ensemble_id{job="pando7",instance="b"}', values: 8x40}
      - {series: 'pando_voters{job="pando7",instance="b"}', values: 3x40}
      # PandoForeignClaim
      - {series: 'pando_foreign_claim{job="pando8",instance="a"}', values: 1x40}
      # PandoDiskFilling
      - {series: 'pando_disk_full{job="pando9",instance="a"}', values: 0x40}
      - {series: 'pando_disk_free_bytes{job="pando9",instance="a"}', values: 300x40}
      - {series: 'pando_disk_reserve_bytes{job="pando9",instance="a"}', values: 100x40}
      # PandoDiskFull
      - {series: 'pando_disk_full{job="pando10",instance="a"}', values: 1x40}
      # PandoMemoryFilling
      - {series: 'pando_memory_tree_bytes{job="pando11",instance="a"}', values: 85x40}
      - {series: 'pando_memory_tree_limit_bytes{job="pando11",instance="a"}', values: 100x40}
      # PandoMemoryFull
      - {series: 'pando_memory_full{job="pando12",instance="a"}', values: 1x40}
      # PandoSlowLogSync
      - series: 'pando_write_stage_duration_seconds_bucket{job="pando13",instance="a",stage="log_sync",le="0.25"}'
        values: 0+90x40
      - series: 'pando_write_stage_duration_seconds_bucket{job="pando13",instance="a",stage="log_sync",le="1"}'
        values: 0+100x40
      - series: 'pando_write_stage_duration_seconds_bucket{job="pando13",instance="a",stage="log_sync",le="+Inf"}'
        values: 0+100x40
      # PandoWritesStalled
      - {series: 'pando_limit_hits_total{job="pando14",instance="a",limit="storage_wait"}', values: 0+1x40}
      # PandoClockSkew
      - {series: 'pando_clock_skew_seconds{job="pando15",instance="a"}', values: 3x40}
      # PandoClientsRefused
      - {series: 'pando_limit_hits_total{job="pando16",instance="a",limit="sessions"}', values: 0x25 5x15}
      # PandoFileDescriptors
      - {series: 'process_open_fds{job="pando17",instance="a"}', values: 90x40}
      - {series: 'process_max_fds{job="pando17",instance="a"}', values: 100x40}
      - {series: 'pando_server_id{job="pando17",instance="a"}', values: 1x40}
      # PandoCertificateExpiring
      - series: 'pando_tls_certificate_expiry_timestamp_seconds{job="pando18",instance="a",port="peer"}'
        values: 600000x40
      # PandoCaExpiring
      - {series: 'pando_tls_ca_expiry_timestamp_seconds{job="tls1",instance="a",port="peer"}', values: 2000000x40}
      # PandoCrlExpiring
      - {series: 'pando_tls_crl_expiry_timestamp_seconds{job="pando19",instance="a",port="peer"}', values: 60000x40}
      # PandoCertificateReloadFailed
      - {series: 'pando_tls_reload_failures_total{job="pando20",instance="a"}', values: 0x20 1x20}
      - {series: 'pando_tls_last_reload_failed{job="pando20",instance="a"}', values: 0x20 1x20}
      # PandoBackupOld
      - {series: 'pando_backup_age_seconds{job="pando21",instance="a"}', values: 100000+60x40}
      # PandoBackupFailed
      - {series: 'pando_backup_failures_total{job="pando22",instance="a"}', values: 0x20 1x20}
      # PandoBackupCommandFailing
      - {series: 'pando_backup_command_failed{job="backup1",instance="a"}', values: 1x40}
      # PandoHistoryStopped
      - {series: 'pando_history_enabled{job="history1",instance="a"}', values: 1x40}
      - {series: 'pando_history_recording{job="history1",instance="a"}', values: 0x40}
      # PandoHistoryGap
      - {series: 'pando_history_gap_age_seconds{job="history2",instance="a"}', values: 0+60x40}
      # PandoAuditBlocked
      - {series: 'pando_audit_blocked{job="audit1",instance="a"}', values: 1x40}
      # PandoAuditDropped
      - {series: 'pando_audit_dropped_total{job="audit2",instance="a"}', values: 0x20 7x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PandoServerDown",job="pando1"}', value: 1}
          - {labels: '{alertname="PandoNotServing",job="pando2"}', value: 1}
          - {labels: '{alertname="PandoMemberAway",job="pando3"}', value: 1}
          - {labels: '{alertname="PandoLinkDown",job="pando41"}', value: 1}
          - {labels: '{alertname="PandoPacketLoss",job="pando42"}', value: 1}
          - {labels: '{alertname="PandoStalling",job="pando43"}', value: 1}
          - {labels: '{alertname="PandoMemberLagging",job="pando4"}', value: 1}
          - {labels: '{alertname="PandoFrequentElections",job="pando5"}', value: 1}
          - {labels: '{alertname="PandoDiverged",job="pando6"}', value: 1}
          - {labels: '{alertname="PandoTwoEnsembles",job="pando7"}', value: 1}
          - {labels: '{alertname="PandoForeignClaim",job="pando8"}', value: 1}
          - {labels: '{alertname="PandoDiskFilling",job="pando9"}', value: 1}
          - {labels: '{alertname="PandoDiskFull",job="pando10"}', value: 1}
          - {labels: '{alertname="PandoMemoryFilling",job="pando11"}', value: 1}
          - {labels: '{alertname="PandoMemoryFull",job="pando12"}', value: 1}
          - {labels: '{alertname="PandoSlowLogSync",job="pando13"}', value: 1}
          - {labels: '{alertname="PandoWritesStalled",job="pando14"}', value: 1}
          - {labels: '{alertname="PandoClockSkew",job="pando15"}', value: 1}
          - {labels: '{alertname="PandoClientsRefused",job="pando16"}', value: 1}
          - {labels: '{alertname="PandoFileDescriptors",job="pando17"}', value: 1}
          - {labels: '{alertname="PandoCertificateExpiring",job="pando18"}', value: 1}
          - {labels: '{alertname="PandoCaExpiring",job="tls1"}', value: 1}
          - {labels: '{alertname="PandoCrlExpiring",job="pando19"}', value: 1}
          - {labels: '{alertname="PandoCertificateReloadFailed",job="pando20"}', value: 1}
          - {labels: '{alertname="PandoBackupOld",job="pando21"}', value: 1}
          - {labels: '{alertname="PandoBackupFailed",job="pando22"}', value: 1}
          - {labels: '{alertname="PandoBackupCommandFailing",job="backup1"}', value: 1}
          - {labels: '{alertname="PandoHistoryStopped",job="history1"}', value: 1}
          - {labels: '{alertname="PandoHistoryGap",job="history2"}', value: 1}
          - {labels: '{alertname="PandoAuditBlocked",job="audit1"}', value: 1}
          - {labels: '{alertname="PandoAuditDropped",job="audit2"}', value: 1}
  - name: no alert fires
    interval: 1m
    input_series:
      # PandoServerDown
      - {series: 'up{job="pando1",instance="a"}', values: 1x40}
      # PandoNotServing
      - {series: 'pando_serving{job="pando2",instance="a"}', values: 1x28 0 1x10}
      # PandoMemberAway
      - {series: 'pando_member_state{job="pando3",instance="a",member="2"}', values: 0x28 2x10}
      # PandoLinkDown
      - {series: 'pando_link_state{job="pando41",instance="a",member="2"}', values: 2x40}
      - {series: 'pando_server_id{job="pando41",instance="b"}', values: 3x40}
      # PandoPacketLoss
      - {series: 'pando_link_recent_lost_packets{job="pando42",instance="a",member="2"}', values: 10x40}
      - {series: 'pando_link_recent_packets{job="pando42",instance="a",member="2"}', values: 1000x40}
      # PandoStalling
      - {series: 'pando_recent_stalled_seconds{job="pando43",instance="a"}', values: 2x40}
      # PandoMemberLagging
      - {series: 'pando_member_state{job="pando4",instance="a",member="2"}', values: 0x40}
      - {series: 'pando_member_lag_entries{job="pando4",instance="a",member="2"}', values: 500x40}
      # PandoFrequentElections
      - {series: 'pando_elections_total{job="pando5",instance="a"}', values: 0x20 1 2 3x20}
      # PandoDiverged
      - {series: 'pando_diverged{job="pando6",instance="a"}', values: 0x40}
      # PandoTwoEnsembles
      - {series: 'pando_ensemble_id{job="pando7",instance="a"}', values: 7x40}
      - {series: 'pando_voters{job="pando7",instance="a"}', values: 3x40}
      - {series: 'pando_ensemble_id{job="pando7",instance="b"}', values: 0x40}
      - {series: 'pando_voters{job="pando7",instance="b"}', values: 3x40}
      # PandoForeignClaim
      - {series: 'pando_foreign_claim{job="pando8",instance="a"}', values: 0x40}
      # PandoDiskFilling
      - {series: 'pando_disk_full{job="pando9",instance="a"}', values: 0x40}
      - {series: 'pando_disk_free_bytes{job="pando9",instance="a"}', values: 500x40}
      - {series: 'pando_disk_reserve_bytes{job="pando9",instance="a"}', values: 100x40}
      # PandoDiskFull
      - {series: 'pando_disk_full{job="pando10",instance="a"}', values: 0x40}
      # PandoMemoryFilling
      - {series: 'pando_memory_tree_bytes{job="pando11",instance="a"}', values: 85x40}
      - {series: 'pando_memory_tree_limit_bytes{job="pando11",instance="a"}', values: 0x40}
      # PandoMemoryFull
      - {series: 'pando_memory_full{job="pando12",instance="a"}', values: 0x40}
      # PandoSlowLogSync
      - series: 'pando_write_stage_duration_seconds_bucket{job="pando13",instance="a",stage="log_sync",le="0.25"}'
        values: 0+100x40
      - series: 'pando_write_stage_duration_seconds_bucket{job="pando13",instance="a",stage="log_sync",le="1"}'
        values: 0+100x40
      - series: 'pando_write_stage_duration_seconds_bucket{job="pando13",instance="a",stage="log_sync",le="+Inf"}'
        values: 0+100x40
      # PandoWritesStalled
      - {series: 'pando_limit_hits_total{job="pando14",instance="a",limit="storage_wait"}', values: 0x26 1x14}
      # PandoClockSkew
      - {series: 'pando_clock_skew_seconds{job="pando15",instance="a"}', values: 0.2x40}
      # PandoClientsRefused
      - {series: 'pando_limit_hits_total{job="pando16",instance="a",limit="unread_wait"}', values: 0+5x40}
      # PandoFileDescriptors
      - {series: 'process_open_fds{job="pando17",instance="a"}', values: 90x40}
      - {series: 'process_max_fds{job="pando17",instance="a"}', values: 100x40}
      # PandoCertificateExpiring
      - series: 'pando_tls_certificate_expiry_timestamp_seconds{job="pando18",instance="a",port="peer"}'
        values: 3000000x40
      - {series: 'pando_tls_certificate_expiry_timestamp_seconds{job="daily",instance="a"}', values: 86400x40}
      - {series: 'pando_tls_certificate_due_timestamp_seconds{job="daily",instance="a"}', values: 77760x40}
      - {series: 'pando_tls_crl_expiry_timestamp_seconds{job="daily",instance="a"}', values: 80000x40}
      - {series: 'pando_tls_crl_due_timestamp_seconds{job="daily",instance="a"}', values: 72000x40}
      # PandoCaExpiring
      - {series: 'pando_tls_ca_expiry_timestamp_seconds{job="tls1",instance="a",port="peer"}', values: 3000000x40}
      # PandoCrlExpiring
      - {series: 'pando_tls_crl_expiry_timestamp_seconds{job="pando19",instance="a",port="peer"}', values: 300000x40}
      # PandoCertificateReloadFailed: a good reload has followed the failed one.
      - {series: 'pando_tls_reload_failures_total{job="pando20",instance="a"}', values: 0x20 1x20}
      - {series: 'pando_tls_last_reload_failed{job="pando20",instance="a"}', values: 0x20 1x7 0x12}
      # PandoBackupOld
      - {series: 'pando_backup_age_seconds{job="pando21",instance="a"}', values: 100000+60x40}
      - {series: 'pando_backup_age_seconds{job="pando21",instance="b"}', values: 0+60x40}
      - {series: 'pando_backup_age_seconds{job="weekly",instance="a"}', values: 500000+60x40}
      - {series: 'pando_backup_interval_seconds{job="weekly",instance="a"}', values: 604800x40}
      # PandoBackupFailed
      - {series: 'pando_backup_failures_total{job="pando22",instance="a"}', values: 0x40}
      # PandoBackupCommandFailing
      - {series: 'pando_backup_command_failed{job="backup1",instance="a"}', values: 0x25 1x5 0x9}
      # PandoHistoryStopped
      - {series: 'pando_history_enabled{job="history1",instance="a"}', values: 1x40}
      - {series: 'pando_history_recording{job="history1",instance="a"}', values: 1x40}
      # PandoHistoryGap
      - {series: 'pando_history_gap_age_seconds{job="history2",instance="a"}', values: 4000+60x40}
      # PandoAuditBlocked
      - {series: 'pando_audit_blocked{job="audit1",instance="a"}', values: 0x29 1 0x10}
      # PandoAuditDropped
      - {series: 'pando_audit_dropped_total{job="audit2",instance="a"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
