# Prometheus alerting rules. Load them with `rule_files: [alerts.yml]`.
groups:
  - name: velocitydb
    rules:
      - alert: VelocityCheckFails
        expr: velocity_healthy == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: health check {{ $labels.check }} is failing"
          description: "Run `velocity status` for the cause and the remedy."
      - alert: VelocityDoesNotAnswer
        expr: up{job="velocity"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the database is not responding"
          description: "The process has exited, is unresponsive or is unreachable. Check its log output and restart it."
      - alert: VelocityWarns
        expr: velocity_warning == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: health check {{ $labels.check }} reports a warning"
          description: "Run `velocity status` or read the log output for the cause and the remedy."
      - alert: VelocityReaderIsBehind
        expr: velocity_lag_seconds > 10
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: replica lag is {{ $value | humanizeDuration }}"
          description: "The owner or leader is unresponsive or unreachable, or this process is short of CPU time."
      - alert: VelocityReadsFromDisk
        expr: >
          rate(velocity_cache_misses_total[5m]) > 1000
          and rate(velocity_cache_misses_total[5m]) > rate(velocity_cache_hits_total[5m])
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: most reads miss the cache"
          description: "Increase cache_size to keep more documents in memory."
      - alert: VelocityCallsAreSlow
        expr: >
          histogram_quantile(0.99, sum by (instance, call, le) (rate(velocity_call_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: p99 latency of {{ $labels.call }} is {{ $value | humanizeDuration }}"
          description: "Check the log output or the web console for slow queries. High sync latency indicates a slow disk."
      - alert: VelocityGarbageGrows
        expr: velocity_garbage_ratio > 0.7 and velocity_disk_bytes > 1e9
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the write-ahead log is garbage"
          description: "Compaction is not keeping up. See the compaction check in `velocity status`."
      - alert: VelocityQueueIsBehind
        expr: velocity_queue_oldest_age_seconds > 600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a job in {{ $labels.queue }} has been ready for {{ $value | humanizeDuration }}"
          description: "Run `velocity queue show` to find the topic, and start more workers for it."
      - alert: VelocityQueueHasDeadJobs
        expr: velocity_queue_jobs{state="dead"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: dead jobs in {{ $labels.queue }}: {{ $value }}"
          description: "Run `velocity queue dead` for their errors, then revive or cancel them."
      - alert: VelocityQueueIsUnreadable
        expr: velocity_queue_readable == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: queue {{ $labels.queue }} cannot be read"
          description: "Run `velocity queue` for the cause."
