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
              summary: "a: the database does not answer"
              description: "Its process has ended, stands still or cannot be reached: look at its log and start it again."
      - eval_time: 1m
        alertname: VelocityCheckFails
        exp_alerts: []
      - eval_time: 3m
        alertname: VelocityCheckFails
        exp_alerts:
          - exp_labels: {severity: page, instance: a, check: disk}
            exp_annotations:
              summary: "a: the check of the disk fails"
              description: "`velocity status` says what is wrong and what to do."
      - eval_time: 5m
        alertname: VelocityWarns
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, check: certificate}
            exp_annotations:
              summary: "a: the check of the certificate warns"
              description: "`velocity status` and the log say what will go wrong and what to do."
      - eval_time: 4m
        alertname: VelocityReaderIsBehind
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "a: reads what was written 20s ago"
              description: "The owner or the leader stands still or cannot be reached, or this process gets no time."
      - eval_time: 10m
        alertname: VelocityCallsAreSlow
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, call: find}
            exp_annotations:
              summary: "a: one find in 100 takes 985ms"
              description: "The log and the page name slow queries; syncs that take long tell of a slow disk."
