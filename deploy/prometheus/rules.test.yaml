# Tests of rules.yaml: promtool test rules rules.test.yaml (npm test -- deploy runs it). Each alert fires once, and
# stays silent beside it where it must. test/deploy/outages has the tests of whole outages.
rule_files: [rules.yaml]
evaluation_interval: 1m

tests:
  - name: a service that is well raises nothing, also when two processes report one lag
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1x120" }
      - { series: 'onceover_flow_running{flow="f",instance="a"}', values: "1x120" }
      - { series: 'onceover_flow_running{flow="f",instance="b"}', values: "1x100 0x20" }
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="0",instance="a"}', values: "20x120" }
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="0",instance="b"}', values: "30x120" }
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="1",instance="a"}', values: "5x120" }
      - { series: 'onceover_records_mirrored_total{flow="f",topic="t",partition="0",instance="a"}', values: "0+600x120" }
      - { series: 'onceover_records_mirrored_total{flow="f",topic="t",partition="1",instance="b"}', values: "0+600x120" }
      - { series: 'onceover_transactions_total{flow="f",outcome="committed"}', values: "0+100x120" }
      - { series: 'onceover_transactions_total{flow="f",outcome="aborted"}', values: "0+1x120" }
      - { series: 'onceover_transactions_total{flow="f",outcome="fenced"}', values: "1x120" }
      - { series: 'onceover_guarantee{flow="f",wanted="exactly-once",effective="exactly-once",binding="ledger"}', values: "1x120" }
      - { series: 'onceover_guarantee{flow="g",wanted="at-least-once",effective="at-least-once",binding="none"}', values: "1x120" }
      - { series: 'onceover_blocked_partitions{flow="f"}', values: "0x120" }
      - { series: 'onceover_failover_ready{flow="f"}', values: "1x115 0x5" }
      - { series: 'onceover_failover_findings{flow="f",code="own-topic",severity="note"}', values: "1x120" }
      - { series: 'onceover_source_gap_records_total{flow="f"}', values: "7x120" }
      - { series: 'onceover_dead_letters_total{flow="f"}', values: "7x120" }
      - { series: 'onceover_records_repaired_total{flow="f"}', values: "7x120" }
      - { series: 'onceover_control_problems{flow="f",task="acls"}', values: "0x120" }
      - { series: 'nodejs_eventloop_delay_seconds{instance="a",job="onceover"}', values: "0.03x120" }
      - { series: 'nodejs_eventloop_delay_seconds{instance="z",job="other"}', values: "9x120" }
    promql_expr_test:
      - { expr: "onceover:lag_records:sum", eval_time: 1h, exp_samples: [{ labels: 'onceover:lag_records:sum{flow="f"}', value: 35 }] }
      - { expr: "onceover:records_mirrored:rate5m", eval_time: 1h, exp_samples: [{ labels: 'onceover:records_mirrored:rate5m{flow="f"}', value: 20 }] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 2h, exp_samples: [] }

  - name: lag in seconds above the threshold, in one of two topics
    interval: 1m
    input_series:
      - { series: 'onceover_lag_seconds{flow="f",topic="t",instance="a"}', values: "600x30" }
      - { series: 'onceover_lag_seconds{flow="f",topic="t",instance="b"}', values: "590x30" }
      - { series: 'onceover_lag_seconds{flow="f",topic="u",instance="a"}', values: "200x30" }
      - { series: 'onceover_lag_seconds{flow="f",topic="u",instance="b"}', values: "200x30" }
    alert_rule_test:
      - { eval_time: 4m, alertname: OnceoverLagTooOld, exp_alerts: [] }
      - eval_time: 6m
        alertname: OnceoverLagTooOld
        exp_alerts: [{ exp_labels: { severity: warning, flow: f, topic: t }, exp_annotations: { summary: Topic t of flow f lags by 10m 0s., description: "The target lacks the records of that period. /status shows whether the topic is paused, blocked or throttled.", runbook: "docs/guides/troubleshooting.md#tuning" } }]

  - name: a broker problem with the cause login raises its own alert until it ends
    interval: 1m
    input_series:
      - { series: 'onceover_broker_problems{flow="f",cluster="east",cause="login"}', values: "1x5 0x5" }
      - { series: 'onceover_broker_problems{flow="f",cluster="west",cause="login"}', values: "0x11" }
    alert_rule_test:
      - eval_time: 3m
        alertname: OnceoverLoginFails
        exp_alerts: [{ exp_labels: { severity: critical, flow: f, cluster: east }, exp_annotations: { summary: Flow f cannot log in to cluster east., description: "Check the password, the certificates or the token endpoint. The log has the error.", runbook: "docs/guides/security.md#rotation" } }]
      - { eval_time: 7m, alertname: OnceoverLoginFails, exp_alerts: [] }

  - name: a broker problem with the cause unreachable raises its own alert until it ends
    interval: 1m
    input_series:
      - { series: 'onceover_broker_problems{flow="f",cluster="east",cause="unreachable"}', values: "1x5 0x5" }
      - { series: 'onceover_broker_problems{flow="f",cluster="west",cause="unreachable"}', values: "0x11" }
    alert_rule_test:
      - eval_time: 5m
        alertname: OnceoverBrokerUnreachable
        exp_alerts: [{ exp_labels: { severity: warning, flow: f, cluster: east }, exp_annotations: { summary: Flow f cannot connect to a broker of cluster east., description: "The log names the broker. Check that it runs, and that its advertised address is right.", runbook: "docs/guides/troubleshooting.md#a-broker-cannot-be-used" } }]
      - { eval_time: 7m, alertname: OnceoverBrokerUnreachable, exp_alerts: [] }

  - name: a broker problem with the cause silent raises its own alert until it ends
    interval: 1m
    input_series:
      - { series: 'onceover_broker_problems{flow="f",cluster="east",cause="silent"}', values: "1x5 0x5" }
      - { series: 'onceover_broker_problems{flow="f",cluster="west",cause="silent"}', values: "0x11" }
    alert_rule_test:
      - eval_time: 5m
        alertname: OnceoverBrokerSilent
        exp_alerts: [{ exp_labels: { severity: warning, flow: f, cluster: east }, exp_annotations: { summary: A broker of cluster east does not respond to flow f., description: "The log names the broker. Check it and the network path to it.", runbook: "docs/guides/troubleshooting.md#a-broker-cannot-be-used" } }]
      - { eval_time: 7m, alertname: OnceoverBrokerSilent, exp_alerts: [] }

  - name: a cluster that is the source of two flows and the target of a third raises one alert, and another target its own
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1x20" }
      - { series: 'onceover_cluster_down{job="onceover",flow="f",cluster="east",role="source"}', values: "0x5 1x15" }
      - { series: 'onceover_cluster_down{job="onceover",flow="g",cluster="east",role="source"}', values: "0x6 1x14" }
      - { series: 'onceover_cluster_down{job="onceover",flow="h",cluster="east",role="target"}', values: "0x4 1x16" }
      - { series: 'onceover_cluster_down{job="onceover",flow="g",cluster="north",role="target"}', values: "0x5 1x15" }
    promql_expr_test:
      - expr: "group without (severity, job) (count_over_time(ALERTS[20m]))"
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="OnceoverSourceDown",alertstate="firing",cluster="east"}', value: 1 }
          - { labels: '{alertname="OnceoverTargetDown",alertstate="firing",cluster="north"}', value: 1 }

  - name: a mask that matches nothing names its topic, or says that it matches in none
    interval: 1m
    input_series:
      - { series: 'onceover_mask_unmatched{flow="f",transform="m",topic="t",instance="a"}', values: "1x10 stale" }
      - { series: 'onceover_mask_unmatched{flow="f",transform="m",topic="t",instance="b"}', values: "1x10 stale" }
      - { series: 'onceover_mask_unmatched{flow="f",transform="n",instance="a"}', values: "1x10 stale" }
    alert_rule_test:
      - eval_time: 6m
        alertname: OnceoverMaskUnmatched
        exp_alerts:
          - exp_labels: { severity: warning, flow: f, transform: m, topic: t }
            exp_annotations:
              summary: The mask m of flow f finds no field in t.
              description: &unmasked A field may be reaching the target unmasked, or no mask names the topic, which is then not mirrored. /status has the cause and the line to add.
              runbook: &masks docs/reference/transforms.md#what-may-leave
          - exp_labels: { severity: warning, flow: f, transform: "n" }
            exp_annotations: { summary: The mask n of flow f finds no field in any topic., description: *unmasked, runbook: *masks }
      - { eval_time: 12m, alertname: OnceoverMaskUnmatched, exp_alerts: [] }

  - name: a target's label task is not taken for onceover's, and a label that is not restored raises an alert
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{job="ecs"}', values: "1x40" }
      - { series: 'onceover_control_problems{job="ecs",flow="f",task="7f3a",exported_task="acls"}', values: "1x40" }
      - { series: 'onceover_broker_problems{job="ecs",flow="f",cluster="prod",exported_cluster="west",cause="login"}', values: "0x40" }
      - { series: 'onceover_topic_state{job="texas",flow="g",topic="t",state="tx",exported_state="mirroring"}', values: "1x40" }
      - { series: 'onceover_failover_ready{job="texas",flow="g",state="tx"}', values: "1x40" }
    promql_expr_test:
      - expr: 'group without (severity, alertstate) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="OnceoverControlProblem",flow="f",task="acls"}', value: 1 }
          - { labels: '{alertname="OnceoverLabelRenamed",job="texas"}', value: 1 }

  - name: no process at all
    interval: 1m
    input_series: []
    alert_rule_test:
      - { eval_time: 4m, alertname: OnceoverGone, exp_alerts: [] }
      - eval_time: 6m
        alertname: OnceoverGone
        exp_alerts: [{ exp_labels: { severity: critical }, exp_annotations: { summary: No onceover process is scraped., description: "Nothing is mirrored, or Prometheus does not reach it. Look at the process and at http.listen.", runbook: "deploy/README.md#monitoring" } }]

  - name: a flow that runs nowhere, is behind and mirrors nothing
    interval: 1m
    input_series:
      - { series: 'onceover_flow_running{flow="f",instance="a"}', values: "0x30" }
      - { series: 'onceover_flow_running{flow="f",instance="b"}', values: "0x30" }
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="0"}', values: "9x30" }
      - { series: 'onceover_records_mirrored_total{flow="f",topic="t",partition="0"}', values: "1000x30" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="OnceoverFlowNotRunning"}', value: 1 }
          - { labels: '{alertname="OnceoverStalled"}', value: 1 }
          - { labels: '{alertname="OnceoverGone"}', value: 1 }

  - name: a process that is started again and again, and has lost records at its first start
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1 stale 1 1 stale 1 stale 1 1 stale 1 stale 1 1 stale 1" }
      - { series: 'onceover_flow_running{flow="f",instance="a"}', values: "0 stale 0 0 stale 0 stale 0 0 stale 0 stale 0 0 stale 0" }
      - { series: 'process_cpu_seconds_total{instance="a",job="onceover"}', values: "4 stale 3 5 stale 4 stale 3 5 stale 4 stale 3 5 stale 4" }
      - { series: 'process_cpu_seconds_total{instance="a",job="other"}', values: "4 3 2 1 0 4 3 2 1 0 4 3 2 1 0 4" }
      - { series: 'onceover_source_gap_records_total{flow="f",instance="a"}', values: "40 stale 40 40 stale 40 stale 40 40 stale 40 stale 40 40 stale 40" }
      - { series: 'onceover_dead_letters_total{flow="f",instance="a"}', values: "2 stale 2 2 stale 2 stale 2 2 stale 2 stale 2 2 stale 2" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="OnceoverFlowNotRunning"}', value: 1 }
          - { labels: '{alertname="OnceoverRestarts"}', value: 1 }
          - { labels: '{alertname="OnceoverSourceGap"}', value: 1 }
          - { labels: '{alertname="OnceoverDeadLetters"}', value: 1 }

  - name: flows that are behind, and leave out all that they read
    interval: 1m
    input_series:
      - { series: 'onceover_lag_records{flow="back",topic="t",partition="0"}', values: "9x30" }
      - { series: 'onceover_records_mirrored_total{flow="back",topic="t",partition="0"}', values: "0x30" }
      - { series: 'onceover_records_skipped_total{flow="back",reason="filtered"}', values: "0+600x30" }
      - { series: 'onceover_lag_records{flow="again",topic="t",partition="0"}', values: "9x30" }
      - { series: 'onceover_duplicates_prevented_total{flow="again"}', values: "0+600x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OnceoverStalled"}', eval_time: 20m, exp_samples: [] }

  - name: behind and nothing was ever mirrored
    interval: 1m
    input_series:
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="0"}', values: "9x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OnceoverStalled",alertstate="firing"}', eval_time: 20m, exp_samples: [{ labels: 'ALERTS{alertname="OnceoverStalled",alertstate="firing",flow="f",severity="critical"}', value: 1 }] }

  - name: everything that can happen to a flow that runs
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1x120" }
      - { series: 'onceover_flow_running{flow="f"}', values: "1x120" }
      - { series: 'onceover_blocked_partitions{flow="f"}', values: "2x120" }
      - { series: 'onceover_source_gap_records_total{flow="f"}', values: "0x100 40x20" }
      - { series: 'onceover_guarantee{flow="f",wanted="exactly-once",effective="at-least-once",binding="none"}', values: "1x120" }
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="0"}', values: "0+1000x120" }
      - { series: 'onceover_records_mirrored_total{flow="f",topic="t",partition="0"}', values: "0+60x120" }
      - { series: 'onceover_replication_latency_seconds_bucket{flow="f",topic="t",le="65.536"}', values: "0+10x120" }
      - { series: 'onceover_replication_latency_seconds_bucket{flow="f",topic="t",le="131.072"}', values: "0+60x120" }
      - { series: 'onceover_replication_latency_seconds_bucket{flow="f",topic="t",le="+Inf"}', values: "0+60x120" }
      - { series: 'onceover_transactions_total{flow="f",outcome="committed"}', values: "0+60x120" }
      - { series: 'onceover_transactions_total{flow="f",outcome="aborted"}', values: "0+30x120" }
      - { series: 'onceover_transactions_total{flow="f",outcome="fenced"}', values: "0+1x120" }
      - { series: 'onceover_dead_letters_total{flow="f"}', values: "0x110 3x10" }
      - { series: 'onceover_mask_unmatched{flow="f",transform="m",topic="t"}', values: "1x120" }
      - { series: 'onceover_records_repaired_total{flow="f"}', values: "0x100 1x20" }
      - { series: 'onceover_control_problems{flow="f",task="acls"}', values: "1x120" }
      - { series: 'onceover_failover_ready{flow="f"}', values: "0x120" }
      - { series: 'onceover_failover_findings{flow="f",code="records-on-standby",severity="problem"}', values: "1x120" }
      - { series: 'nodejs_eventloop_delay_seconds{instance="a",job="onceover"}', values: "0.9x120" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 115m
        exp_samples:
          - { labels: '{alertname="OnceoverPartitionsBlocked"}', value: 1 }
          - { labels: '{alertname="OnceoverSourceGap"}', value: 1 }
          - { labels: '{alertname="OnceoverGuaranteeNotMet"}', value: 1 }
          - { labels: '{alertname="OnceoverLagGrows"}', value: 1 }
          - { labels: '{alertname="OnceoverLatencyHigh"}', value: 1 }
          - { labels: '{alertname="OnceoverTransactionsAborted"}', value: 1 }
          - { labels: '{alertname="OnceoverFenced"}', value: 1 }
          - { labels: '{alertname="OnceoverDeadLetters"}', value: 1 }
          - { labels: '{alertname="OnceoverMaskUnmatched"}', value: 1 }
          - { labels: '{alertname="OnceoverRecordsRepaired"}', value: 1 }
          - { labels: '{alertname="OnceoverControlProblem"}', value: 1 }
          - { labels: '{alertname="OnceoverCannotFailOver"}', value: 1 }
          - { labels: '{alertname="OnceoverWritesToWrongCluster"}', value: 1 }
          - { labels: '{alertname="OnceoverBusy"}', value: 1 }

  - name: each result that is too old has its own alert, which ends with its finding
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1x60" }
      - { series: 'onceover_topic_state{flow="g",topic="t",state="mirroring"}', values: "1x60" }
      - { series: 'onceover_failover_ready{flow="g"}', values: "_x30 1x30" }
      - { series: 'onceover_failover_findings{flow="f",code="lag-unknown",severity="problem"}', values: "1x30 stale" }
      - { series: 'onceover_failover_findings{flow="f",code="sync-stalled",severity="problem"}', values: "1x30 stale" }
      - { series: 'onceover_failover_findings{flow="f",code="leader-missing",severity="problem"}', values: "1x30 stale" }
      - { series: 'onceover_failover_findings{flow="f",code="control-topic-unusable",severity="problem"}', values: "1x30 stale" }
      - { series: 'onceover_failover_findings{flow="f",code="primary-unprotected",severity="problem"}', values: "1x30 stale" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="OnceoverFailoverUnknown"}', value: 1 }
          - { labels: '{alertname="OnceoverLagUnknown"}', value: 1 }
          - { labels: '{alertname="OnceoverSyncStalled"}', value: 1 }
          - { labels: '{alertname="OnceoverLeaderMissing"}', value: 1 }
          - { labels: '{alertname="OnceoverControlTopicUnusable"}', value: 1 }
          - { labels: '{alertname="OnceoverPrimaryUnprotected"}', value: 1 }
      - { expr: "ALERTS", eval_time: 40m, exp_samples: [] }

  - name: each cause of not being ready has one alert, also stranded records, and a warning that a team has chosen has none
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1x70" }
      - { series: 'onceover_failover_ready{flow="f"}', values: "0x70" }
      - { series: 'onceover_failover_findings{flow="f",code="records-past-cut",severity="problem"}', values: "3x70" }
      - { series: 'onceover_topic_state{flow="f",topic="t",state="promoted"}', values: "1x70" }
      - { series: 'onceover_lag_records{flow="f",topic="t",partition="0"}', values: "6x70" }
      - { series: 'onceover_lag_seconds{flow="f",topic="t"}', values: "900+60x70" }
      - { series: 'onceover_failover_findings{flow="f",code="access-lost",severity="risk"}', values: "_x20 1x50" }
      - { series: 'onceover_failover_ready{flow="strict"}', values: "0x70" }
      - { series: 'onceover_failover_findings{flow="strict",code="group-split",severity="risk"}', values: "1x70" }
      - { series: 'onceover_failover_findings{flow="strict",code="access-too-wide",severity="risk"}', values: "1x70" }
      - { series: 'onceover_failover_findings{flow="f",code="producers-active",severity="problem"}', values: "_x69 1x1" }
      - { series: 'onceover_failover_findings{flow="f",code="group-reads-deleted",severity="warning"}', values: "1x70" }
      - { series: 'onceover_failover_ready{flow="lenient"}', values: "1x70" }
      - { series: 'onceover_failover_findings{flow="lenient",code="access-lost",severity="risk"}', values: "1x70" }
    promql_expr_test:
      - expr: &firing 'group without (severity, alertstate) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnceoverCannotFailOver",flow="f",code="records-past-cut"}', value: 1 }
          - { labels: '{alertname="OnceoverCannotFailOver",flow="strict",code="group-split"}', value: 1 }
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="OnceoverCannotFailOver",flow="f",code="records-past-cut"}', value: 1 }
          - { labels: '{alertname="OnceoverCannotFailOver",flow="strict",code="group-split"}', value: 1 }
          - { labels: '{alertname="OnceoverCannotFailOver",flow="f",code="access-lost"}', value: 1 }
          - { labels: '{alertname="OnceoverWritesToWrongCluster",flow="f",code="producers-active"}', value: 1 }
          - { labels: '{alertname="OnceoverFailoverRisk",flow="lenient",code="access-lost"}', value: 1 }
          - { labels: '{alertname="OnceoverFailoverRisk",flow="strict",code="access-too-wide"}', value: 1 }

  - name: what no failover check reports has its alert too, and a retired flow has none
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{instance="a",job="onceover"}', values: "1x40" }
      - { series: 'onceover_flow_running{flow="f",instance="a",job="onceover"}', values: "1x40" }
      - { series: 'onceover_flow_running{flow="f",instance="b",job="onceover"}', values: "0x40" }
      - { series: 'onceover_flow_running{flow="dead",instance="c",job="onceover"}', values: "1x5 stale" }
      - { series: 'onceover_flow_running{flow="retired",instance="a",job="onceover"}', values: "1x5 stale" }
      - { series: 'up{instance="a",job="onceover"}', values: "1x40" }
      - { series: 'up{instance="c",job="onceover"}', values: "1x5 0x35" }
      - { series: 'onceover_control_problems{flow="f",task="topic patterns"}', values: "1x40" }
      - { series: 'onceover_control_problems{flow="f",task="masks"}', values: "1x40" }
      - { series: 'onceover_mask_unmatched{flow="f",transform="m"}', values: "1x40" }
      - { series: 'onceover_records_skipped_total{flow="f",reason="error"}', values: "0x35 2x5" }
      - { series: 'onceover_records_skipped_total{flow="g",reason="filtered"}', values: "0+60x40" }
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="OnceoverFlowPartlyRunning",flow="f",instance="b"}', value: 1 }
          - { labels: '{alertname="OnceoverFlowGone",flow="dead"}', value: 1 }
          - { labels: '{alertname="OnceoverControlProblem",flow="f",task="topic patterns"}', value: 1 }
          - { labels: '{alertname="OnceoverMaskUnmatched",flow="f",transform="m"}', value: 1 }
          - { labels: '{alertname="OnceoverRecordsSkipped",flow="f"}', value: 1 }

  - name: an offline site with two flows raises one warning that names it
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{job="o",instance="a"}', values: "1x120" }
      - { series: 'onceover_flow_running{job="o",flow="sales-1"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="sales-1",topic="t",state="mirroring"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-1",cluster="shop-1"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-1",cluster="centre"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-1",cluster="shop-1",role="source"}', values: "0x9 1x79 0x30" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-1",cluster="centre",role="target"}', values: "0x120" }
      - { series: 'onceover_flow_running{job="o",flow="prices-1"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="prices-1",topic="t",state="mirroring"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="prices-1",cluster="shop-1"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="prices-1",cluster="centre"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="prices-1",cluster="shop-1",role="target"}', values: "0x9 1x79 0x30" }
      - { series: 'onceover_cluster_down{job="o",flow="prices-1",cluster="centre",role="source"}', values: "0x120" }
      - { series: 'onceover_flow_running{job="o",flow="sales-2"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="sales-2",topic="t",state="mirroring"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-2",cluster="shop-2"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-2",cluster="centre"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-2",cluster="shop-2",role="source"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-2",cluster="centre",role="target"}', values: "0x120" }
      - { series: 'onceover_failover_findings{job="o",flow="sales-1",code="lag-unknown",severity="problem"}', values: "_x10 1x79 stale" }
      - { series: 'onceover_failover_findings{job="o",flow="prices-1",code="control-topic-unusable",severity="problem"}', values: "_x10 1x79 stale" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 85m, exp_samples: [{ labels: 'ALERTS{alertstate="firing",alertname="OnceoverSiteOffline",cluster="shop-1",job="o",severity="warning"}', value: 1 }] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 2h, exp_samples: [] }

  - name: the centre's outage raises one critical alert
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{job="o",instance="a"}', values: "1x120" }
      - { series: 'onceover_flow_running{job="o",flow="sales-1"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="sales-1",topic="t",state="mirroring"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-1",cluster="shop-1"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-1",cluster="centre"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-1",cluster="shop-1",role="source"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-1",cluster="centre",role="target"}', values: "0x9 1x79 0x30" }
      - { series: 'onceover_flow_running{job="o",flow="prices-2"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="prices-2",topic="t",state="mirroring"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="prices-2",cluster="shop-2"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="prices-2",cluster="centre"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="prices-2",cluster="shop-2",role="target"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="prices-2",cluster="centre",role="source"}', values: "0x9 1x79 0x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 85m, exp_samples: [{ labels: 'ALERTS{alertstate="firing",alertname="OnceoverCentreDown",cluster="centre",job="o",severity="critical"}', value: 1 }] }

  - name: the source of a promoted flow that had prepared no failover raises no alert
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{job="o",instance="a"}', values: "1x120" }
      - { series: 'onceover_flow_running{job="o",flow="f"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="f",topic="t",state="promoted"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="f",cluster="east"}', values: "0x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="f",cluster="west"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="f",cluster="east",role="source"}', values: "0x9 1x110" }
      - { series: 'onceover_cluster_down{job="o",flow="f",cluster="west",role="target"}', values: "0x120" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OnceoverCentreDown"}', eval_time: 85m, exp_samples: [] }

  - name: a finding of a flow without a failover raises an alert that speaks of none
    interval: 1m
    input_series:
      - { series: 'onceover_build_info{job="o",instance="a"}', values: "1x120" }
      - { series: 'onceover_flow_running{job="o",flow="sales-1"}', values: "1x120" }
      - { series: 'onceover_topic_state{job="o",flow="sales-1",topic="t",state="mirroring"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-1",cluster="shop-1"}', values: "1x120" }
      - { series: 'onceover_cluster_is_site{job="o",flow="sales-1",cluster="centre"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-1",cluster="shop-1",role="source"}', values: "0x120" }
      - { series: 'onceover_cluster_down{job="o",flow="sales-1",cluster="centre",role="target"}', values: "0x120" }
      - { series: 'onceover_failover_findings{job="o",flow="sales-1",code="deleted-keys",severity="risk"}', values: "1x120" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 2h, exp_samples: [{ labels: 'ALERTS{alertstate="firing",alertname="OnceoverFinding",flow="sales-1",code="deleted-keys",severity="warning"}', value: 1 }] }
