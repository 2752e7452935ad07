# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'velocity_healthy{instance="a", check="disk"}', values: "1 0 0 0 0"}
      - {series: 'velocity_warning{instance="a", check="certificate"}', values: "1x15"}
      - {series: 'velocity_warning{instance="a", check="disk"}', values: "0x15"}
      - {series: 'velocity_lag_seconds{instance="a"}', values: "0 20 20 20 20"}
      - {series: 'velocity_lag_seconds{instance="b"}', values: "0 0 0 0 0"}
      - {series: 'velocity_call_seconds_bucket{instance="a", call="find", le="0.25"}', values: "0+10x15"}
      - {series: 'velocity_call_seconds_bucket{instance="a", call="find", le="1.0"}', values: "0+20x15"}
      - {series: 'velocity_call_seconds_bucket{instance="a", call="find", le="+Inf"}', values: "0+20x15"}
      - {series: 'velocity_call_seconds_bucket{instance="a", call="get", le="0.25"}', values: "0+10x15"}
      - {series: 'velocity_call_seconds_bucket{instance="a", call="get", le="+Inf"}', values: "0+10x15"}
      - {series: 'up{instance="a", job="velocity"}', values: "1 1 0 0 0"}
      - {series: 'up{instance="b", job="velocity"}', values: "1 1 1 1 1"}
    alert_rule_test:
      - eval_time: 4m
        alertname: VelocityDoesNotAnswer
        exp_alerts:
          - exp_labels: {severity: page, instance: a, job: velocity}
            exp_annotations:
              summary: "a: the database is not responding"
              description: "The process has exited, is unresponsive or is unreachable. Check its log output and restart it."
      - eval_time: 1m
        alertname: VelocityCheckFails
        exp_alerts: []
      - eval_time: 3m
        alertname: VelocityCheckFails
        exp_alerts:
          - exp_labels: {severity: page, instance: a, check: disk}
            exp_annotations:
              summary: "a: health check disk is failing"
              description: "Run `velocity status` for the cause and the remedy."
      - eval_time: 5m
        alertname: VelocityWarns
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, check: certificate}
            exp_annotations:
              summary: "a: health check certificate reports a warning"
              description: "Run `velocity status` or read the log output for the cause and the remedy."
      - eval_time: 4m
        alertname: VelocityReaderIsBehind
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "a: replica lag is 20s"
              description: "The owner or leader is unresponsive or unreachable, or this process is short of CPU time."
      - eval_time: 10m
        alertname: VelocityCallsAreSlow
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, call: find}
            exp_annotations:
              summary: "a: p99 latency of find is 985ms"
              description: "Check the log output or the web console for slow queries. High sync latency indicates a slow disk."
  - name: queues
    interval: 1m
    input_series:
      - {series: 'velocity_queue_oldest_age_seconds{instance="a", queue="emails"}', values: "900x10"}
      - {series: 'velocity_queue_oldest_age_seconds{instance="a", queue="reports"}', values: "30x10"}
      - {series: 'velocity_queue_jobs{instance="a", queue="emails", state="ready"}', values: "7x10"}
      - {series: 'velocity_queue_jobs{instance="a", queue="emails", state="dead"}', values: "0x10"}
      - {series: 'velocity_queue_jobs{instance="a", queue="reports", state="dead"}', values: "2x10"}
      - {series: 'velocity_queue_readable{instance="a", queue="emails"}', values: "1x10"}
      - {series: 'velocity_queue_readable{instance="a", queue="imports"}', values: "0x10"}
    alert_rule_test:
      - eval_time: 6m
        alertname: VelocityQueueIsBehind
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, queue: emails}
            exp_annotations:
              summary: "a: a job in emails has been ready for 15m 0s"
              description: "Run `velocity queue show` to find the topic, and start more workers for it."
      - eval_time: 6m
        alertname: VelocityQueueHasDeadJobs
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, queue: reports, state: dead}
            exp_annotations:
              summary: "a: dead jobs in reports: 2"
              description: "Run `velocity queue dead` for their errors, then revive or cancel them."
      - eval_time: 6m
        alertname: VelocityQueueIsUnreadable
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, queue: imports}
            exp_annotations:
              summary: "a: queue imports cannot be read"
              description: "Run `velocity queue` for the cause."
