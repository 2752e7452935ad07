# Alerts for Prometheus: `rule_files: [alerts.yml]`.
groups:
  - name: velocitydb
    rules:
      - alert: VelocityCheckFails
        expr: velocity_healthy == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the check of the {{ $labels.check }} fails"
          description: "`velocity status` says what is wrong and what to do."
      - alert: VelocityDoesNotAnswer
        expr: up{job="velocity"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the database does not answer"
          description: "Its process has ended, stands still or cannot be reached: look at its log and start it again."
      - alert: VelocityWarns
        expr: velocity_warning == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the check of the {{ $labels.check }} warns"
          description: "`velocity status` and the log say what will go wrong and what to do."
      - alert: VelocityReaderIsBehind
        expr: velocity_lag_seconds > 10
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: reads what was written {{ $value | humanizeDuration }} ago"
          description: "The owner or the leader stands still or cannot be reached, or this process gets no time."
      - alert: VelocityReadsFromDisk
        expr: >
          rate(velocity_cache_misses_total[5m]) > 1000
          and rate(velocity_cache_misses_total[5m]) > rate(velocity_cache_hits_total[5m])
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: most reads go to the disk"
          description: "A larger cache_size keeps more documents in memory."
      - alert: VelocityCallsAreSlow
        expr: >
          histogram_quantile(0.99, sum by (instance, call, le) (rate(velocity_call_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: one {{ $labels.call }} in 100 takes {{ $value | humanizeDuration }}"
          description: "The log and the page name slow queries; syncs that take long tell of a slow disk."
      - alert: VelocityGarbageGrows
        expr: velocity_garbage_ratio > 0.7 and velocity_disk_bytes > 1e9
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the log is garbage"
          description: "Compaction does not keep up: look at its check in `velocity status`."
