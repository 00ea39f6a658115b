# Prometheus rules for the metrics of `pando holders --metrics` and `pando locks --metrics`. Copy one for each path.
# They fire unless some host reports good news, so a broken collector cannot hide a failure.
groups:
  - name: locks
    rules:
      - alert: SchedulerHasNoLeader
        expr: >
          absent(pando_lock_holders{path="/app/locks/scheduler"} > 0
                 and time() - pando_lock_read_timestamp_seconds < 180)
        for: 2m
        annotations:
          summary: Nobody is known to lead /app/locks/scheduler; see `pando holders`.
      - alert: ReportHasNotRun
        expr: absent(time() - pando_lock_last_success_timestamp_seconds{path="/app/locks/report"} < 25 * 3600)
        for: 2m
        annotations:
          summary: No run has succeeded for 25 hours; see `pando get /app/locks/report.last-run`.
      - alert: LockIsStuck
        expr: >
          absent(pando_locks_oldest_hold_seconds{path="/app/locks"} < 600
                 and time() - pando_locks_read_timestamp_seconds < 180)
        for: 2m
        annotations:
          summary: A lock may have been held for ten minutes; see `pando locks --held-longer 10m /app/locks`.
