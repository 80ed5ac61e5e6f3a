# npm run deploy:manifests copies these rules from deploy/prometheus/rules.yaml.
groups:
  - name: onceover-recorded
    rules:
      - record: onceover:lag_records:sum
        expr: sum by (flow) (max by (flow, topic, partition) (onceover_lag_records))
      - record: onceover:records_mirrored:rate5m
        expr: sum by (flow) (rate(onceover_records_mirrored_total[5m]))
      - record: onceover:replication_latency_seconds:p99
        expr: histogram_quantile(0.99, sum by (flow, le) (rate(onceover_replication_latency_seconds_bucket[5m])))

  - name: onceover
    rules:
      # A cluster that one process of the flow still reaches is not down.
      - record: onceover:cluster_down:min
        expr: |
          min by (job, flow, cluster, role) (
            label_replace(
              label_replace(onceover_cluster_down, "cluster", "$1", "exported_cluster", "(.+)"),
              "role", "$1", "exported_role", "(.+)"
            )
          )
      - record: onceover:broker_problems:max
        expr: max by (flow, cluster, cause) (label_replace(onceover_broker_problems, "cluster", "$1", "exported_cluster", "(.+)"))
      - record: onceover:cluster_down:min2m
        expr: max by (job, cluster) (min_over_time(onceover:cluster_down:min[2m]))

      # An outage lasts for 5 minutes after the cluster's return, while the flow recovers, and for 15 while no process reports.
      - record: onceover:outage
        expr: |
          group by (job, flow, cluster, role) (last_over_time(onceover:cluster_down:min[15m]))
            and on (job, cluster) (
              max_over_time(onceover:cluster_down:min2m[5m]) == 1 or last_over_time(onceover:cluster_down:min2m[15m]) == 1
            )

      # 1 if the flow has no topics, as after onceover reverse has given them to the opposite direction.
      - record: onceover:idle
        expr: 0 * max by (flow) (onceover_topic_state) or group by (flow) (onceover_failover_ready and onceover_flow_running == 1)
      # 1 if every topic is promoted, so that the flow needs nothing from its source.
      - record: onceover:promoted
        expr: 0 * max by (flow) (onceover_topic_state{state!="promoted"}) or max by (flow) (onceover_topic_state) or 0 * onceover:idle

      # 1 if reverse has given all of the flow's topics to the opposite direction. That one uses the same clusters, and raises their
      # alerts. A process that starts during an outage may not know a flow's topics, so the rule keeps its own earlier result.
      - record: onceover:idle:last
        expr: |
          onceover:idle or group by (flow) (onceover_flow_running == 1)
            or last_over_time(onceover:idle:last[7d]) and on (flow) last_over_time(onceover_flow_running[7d])
      - record: onceover:dormant
        expr: |
          label_replace(onceover:idle:last == 1, "pair", "$1", "flow", "(.+?)([.]reverse)?")
            and on (pair) label_replace(onceover:idle:last == 0, "pair", "$1", "flow", "(.+?)([.]reverse)?")
      # Exists for the flows that prepare no failover, which have their own alerts for an outage. 1 for a site, 0 for any other cluster.
      - record: onceover:site
        expr: |
          min by (job, flow, cluster) (
            label_replace(last_over_time(onceover_cluster_is_site[1h]), "cluster", "$1", "exported_cluster", "(.+)")
          )
      - record: onceover:outage:active
        expr: onceover:outage unless on (flow) onceover:dormant unless on (flow) onceover:site

      - alert: OnceoverSourceDown
        expr: |
          group by (job, cluster) (
            onceover:outage:active{role="source"} unless on (flow) last_over_time(onceover:promoted[1h]) == 1
          )
        labels: { severity: critical }
        annotations:
          summary: The source cluster {{ $labels.cluster }} is down, and nothing is mirrored from it.
          description: To see what a failover would lose, run onceover promote FILE --force --dry-run, which changes nothing. This alert ends 5 minutes after the cluster's return.
          runbook: docs/guides/recovery.md#east-is-down

      # A cluster that is also a source has that alert.
      - alert: OnceoverTargetDown
        expr: |
          group by (job, cluster) (onceover:outage:active{role="target"})
            unless on (job, cluster) ALERTS{alertname="OnceoverSourceDown"}
        labels: { severity: critical }
        annotations:
          summary: The target cluster {{ $labels.cluster }} is down, and nothing is mirrored to it.
          description: A failover to it is not possible. The mirror continues by itself when it returns, and this alert ends 5 minutes later.
          runbook: docs/guides/troubleshooting.md#a-cluster-is-down

      - alert: OnceoverCentreDown
        expr: |
          group by (job, cluster) (
            onceover:outage and on (job, flow, cluster) onceover:site == 0
              unless on (flow, role) (onceover:outage{role="source"} and on (flow) last_over_time(onceover:promoted[1h]) == 1)
          )
            unless on (job, cluster) ALERTS{alertname=~"OnceoverSourceDown|OnceoverTargetDown"}
        labels: { severity: critical }
        annotations:
          summary: The cluster {{ $labels.cluster }} is down, and nothing is mirrored from it or to it.
          description: Restore it. The flows continue by themselves when it returns, and this alert ends 5 minutes later.
          runbook: docs/guides/troubleshooting.md#a-cluster-is-down

      - alert: OnceoverSiteOffline
        expr: |
          group by (job, cluster) (onceover:outage and on (job, flow, cluster) onceover:site == 1)
            unless on (job, cluster) ALERTS{alertname=~"OnceoverSourceDown|OnceoverTargetDown|OnceoverCentreDown"}
        labels: { severity: warning }
        annotations:
          summary: The site {{ $labels.cluster }} is offline.
          description: Records wait on their source until its retention deletes them. onceover status has the last contact. This alert ends 5 minutes after the site's return.
          runbook: docs/guides/troubleshooting.md#a-cluster-is-down

      - alert: OnceoverLoginFails
        expr: max by (flow, cluster) (onceover:broker_problems:max{cause="login"}) > 0 unless on (flow) onceover:dormant
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Flow {{ $labels.flow }} cannot log in to cluster {{ $labels.cluster }}.
          description: Check the password, the certificates or the token endpoint. The log has the error.
          runbook: docs/guides/security.md#rotation

      # A flow whose login is rejected has the same symptoms as in an outage.
      - record: onceover:outage_or_login
        expr: |
          group by (flow) (
            onceover:outage or last_over_time(ALERTS{alertname="OnceoverLoginFails", alertstate="firing"}[5m])
              or onceover:dormant and on (pair) label_replace(
                last_over_time(ALERTS{alertname="OnceoverLoginFails", alertstate="firing"}[5m]),
                "pair", "$1", "flow", "(.+?)([.]reverse)?"
              )
          )

      - alert: OnceoverGone
        expr: absent(onceover_build_info)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No onceover process is scraped.
          description: Nothing is mirrored, or Prometheus does not reach it. Look at the process and at http.listen.
          runbook: deploy/README.md#monitoring

      # Over a time: a process that is started again and again is not there at each scrape.
      - alert: OnceoverFlowNotRunning
        expr: |
          max by (flow) (avg_over_time(onceover_flow_running[10m])) < 0.5
            unless on (flow) onceover:outage_or_login
        for: 4m
        labels: { severity: critical }
        annotations:
          summary: Flow {{ $labels.flow }} runs in no process.
          description: "The reason is in words in /status, on the page at / and in the log."
          runbook: docs/guides/troubleshooting.md#a-flow-refuses-to-start

      - alert: OnceoverFlowPartlyRunning
        expr: |
          max by (flow, instance) (onceover_flow_running) == 0 and on (flow) onceover_flow_running == 1
            unless on (flow) onceover:outage_or_login
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} does not run in the process {{ $labels.instance }}.
          description: Other processes do its work. The status and the log of that process give the reason.
          runbook: docs/guides/troubleshooting.md#a-flow-refuses-to-start

      # OnceoverGone stays silent while the processes of other flows are scraped.
      - alert: OnceoverFlowGone
        expr: |
          group by (flow) (last_over_time(onceover_flow_running[7d]) and on (job, instance) up == 0)
            and on () onceover_build_info
            unless on (flow) onceover_flow_running
            unless on (flow) onceover:dormant
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No process of flow {{ $labels.flow }} responds to Prometheus.
          description: Check the processes and their http.listen. If you have stopped them permanently, remove their scrape targets.
          runbook: deploy/README.md#monitoring

      - alert: OnceoverBrokerUnreachable
        expr: |
          max by (flow, cluster) (onceover:broker_problems:max{cause="unreachable"}) > 0
            unless on (flow, cluster) onceover:outage
            unless on (flow) onceover:dormant
        for: 4m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} cannot connect to a broker of cluster {{ $labels.cluster }}.
          description: The log names the broker. Check that it runs, and that its advertised address is right.
          runbook: docs/guides/troubleshooting.md#a-broker-cannot-be-used

      - alert: OnceoverBrokerSilent
        expr: |
          max by (flow, cluster) (onceover:broker_problems:max{cause="silent"}) > 0
            unless on (flow, cluster) onceover:outage
            unless on (flow) onceover:dormant
        for: 4m
        labels: { severity: warning }
        annotations:
          summary: A broker of cluster {{ $labels.cluster }} does not respond to flow {{ $labels.flow }}.
          description: The log names the broker. Check it and the network path to it.
          runbook: docs/guides/troubleshooting.md#a-broker-cannot-be-used

      - alert: OnceoverRestarts
        expr: resets(process_cpu_seconds_total[1h]) > 3 and on (instance, job) last_over_time(onceover_build_info[10m]) == 1
        labels: { severity: warning }
        annotations:
          summary: The process {{ $labels.instance }} was started {{ $value }} times within an hour.
          description: Its last lines in the log say why. One that was killed for its memory says nothing.
          runbook: docs/reference/performance.md#sizing

      # A reverse flow may advance only by skipping records. A promoted topic's lag is its stranded records, which no flow mirrors.
      - alert: OnceoverStalled
        expr: |
          sum by (flow) (
            max by (flow, topic, partition) (onceover_lag_records) unless on (flow, topic) onceover_topic_state{state="promoted"}
          ) > 0
            unless on (flow) sum by (flow) (increase(onceover_records_mirrored_total[10m])) > 0
            unless on (flow) sum by (flow) (increase(onceover_records_skipped_total[10m])) > 0
            unless on (flow) sum by (flow) (increase(onceover_duplicates_prevented_total[10m])) > 0
            unless on (flow) onceover:outage_or_login
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Flow {{ $labels.flow }} is {{ $value }} records behind and mirrors nothing.
          description: Partitions that are blocked, a target that takes nothing, or an open transaction on the source.
          runbook: docs/guides/troubleshooting.md#symptoms

      # Set the threshold to your recovery point objective.
      - alert: OnceoverLagTooOld
        expr: |
          max by (flow, topic) (onceover_lag_seconds) > 300
            unless on (flow, topic) onceover_topic_state{state="promoted"}
            unless on (flow) onceover:outage_or_login
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Topic {{ $labels.topic }} of flow {{ $labels.flow }} lags by {{ $value | humanizeDuration }}.
          description: The target lacks the records of that period. /status shows whether the topic is paused, blocked or throttled.
          runbook: docs/guides/troubleshooting.md#tuning

      # One alert for each code, so that silencing one cause hides no other.
      # Risks count as they do under failover.strict. The codes that are left out never make a flow not ready.
      # npm run docs generates that list, and the one of the next alert.
      - alert: OnceoverCannotFailOver
        expr: |
          max by (flow, code) (
            onceover_failover_findings{
              severity=~"problem|risk",
              code!~"access-too-wide|clients-unknown|copy-unprotected|process-stepped-aside"
            }
          ) > 0
            and on (flow) onceover_failover_ready == 0
            unless on (flow) onceover:outage_or_login
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} is not ready to fail over, and reports {{ or $labels.code "a finding" }}.
          description: onceover status names the topics or groups, and prints the remedy.
          runbook: docs/reference/cli.md#readiness

      # The risks that the alert above does not report. The one that is left out needs no attention before a failover.
      - alert: OnceoverFailoverRisk
        expr: |
          max by (flow, code) (onceover_failover_findings{severity="risk", code!~"clients-unknown"}) > 0
            unless on (flow, code) ALERTS{alertname="OnceoverCannotFailOver",alertstate="firing"}
            unless on (flow) onceover:site
            unless on (flow) onceover:outage_or_login
        for: 1h
        labels: { severity: info }
        annotations:
          summary: A failover of flow {{ $labels.flow }} may hurt an application, because of {{ $labels.code }}.
          description: onceover status names the topics or groups, and prints the remedy.
          runbook: docs/guides/troubleshooting.md#alerts

      # A flow that prepares no failover has only findings about its copies and its service.
      - alert: OnceoverFinding
        expr: |
          max by (flow, code) (onceover_failover_findings{severity=~"problem|risk"}) > 0
            and on (flow) onceover:site
            unless on (flow) onceover:outage_or_login
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} reports {{ $labels.code }}.
          description: onceover status --flow names the topics, and prints the remedy.
          runbook: docs/guides/troubleshooting.md#alerts

      - alert: OnceoverFailoverUnknown
        expr: |
          max by (flow) (onceover_topic_state) unless on (flow) onceover_failover_ready
            unless on (flow) onceover:site
            unless on (flow) onceover:outage_or_login
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: No process knows whether flow {{ $labels.flow }} could fail over.
          description: The flow or its leader restarts before a failover check ends. The processes' logs say why.
          runbook: docs/reference/cli.md#readiness

      # The lag gauges are absent then, so no alert on their values can fire.
      - alert: OnceoverLagUnknown
        expr: |
          max by (flow) (onceover_failover_findings{code="lag-unknown"}) > 0
            unless on (flow) onceover:outage_or_login
        for: 4m
        labels: { severity: critical }
        annotations:
          summary: The source of flow {{ $labels.flow }} does not report its offsets.
          description: A broker is down or silent, or rejects the login. Any number of records may be waiting. onceover status names the partitions.
          runbook: docs/guides/troubleshooting.md#a-broker-cannot-be-used

      - alert: OnceoverSyncStalled
        expr: |
          max by (flow) (onceover_failover_findings{code="sync-stalled"}) > 0
            unless on (flow) onceover:outage_or_login
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Flow {{ $labels.flow }} no longer syncs groups, topic configs, ACLs or schemas.
          description: onceover status says what is not synced, since when, and why.
          runbook: docs/reference/findings.md#sync-stalled

      - alert: OnceoverLeaderMissing
        expr: |
          max by (flow) (onceover_failover_findings{code="leader-missing"}) > 0
            unless on (flow) onceover:outage_or_login
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Flow {{ $labels.flow }} has no leader that reports.
          description: Groups, topic configs and ACLs may not be synced. Check the target and the processes' logs.
          runbook: docs/reference/findings.md#leader-missing

      # An outage of the source does not explain it, and makes it urgent.
      - alert: OnceoverControlTopicUnusable
        expr: |
          max by (flow) (onceover_failover_findings{code="control-topic-unusable"}) > 0
            unless on (flow) onceover:outage{role="target"}
            unless on (flow) (onceover:dormant and on (flow) onceover:outage_or_login)
        for: 4m
        labels: { severity: critical }
        annotations:
          summary: A process of flow {{ $labels.flow }} cannot use the control topic on the target.
          description: No command can change the flow, even with --force. The target is down, an ACL is missing, or a clock is wrong. onceover status says which.
          runbook: docs/reference/findings.md#control-topic-unusable

      # After reverse, the old primary is a target, and has that alert.
      - alert: OnceoverPrimaryUnprotected
        expr: |
          group by (flow) (
            onceover_failover_findings{code="primary-unprotected"} > 0
              or onceover:outage{role="source"} and on (flow) last_over_time(onceover:promoted[1h]) == 1
          ) unless on (flow) (onceover:outage{role="source"} and on (job, cluster) onceover:outage:active{role="target"})
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} has failed over, and its new primary has no standby.
          description: When the old primary is back, run onceover reverse.
          runbook: docs/guides/recovery.md#east-is-back

      # It fires at once, because the primary's consumers miss every further record. The records that an outage has
      # stranded are no such writes: they raise OnceoverCannotFailOver with the code records-past-cut.
      - alert: OnceoverWritesToWrongCluster
        expr: max by (flow, code) (onceover_failover_findings{code=~"records-on-standby|producers-active"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} topics of flow {{ $labels.flow }} have records that their primary lacks."
          description: A producer has written to the standby, or to the old primary after a promotion. onceover status names the topics.
          runbook: docs/guides/troubleshooting.md#alerts

      # A new process has no partitions of a topic that the source hides, so the finding keeps the alert up through a restart.
      - alert: OnceoverPartitionsBlocked
        expr: |
          (
            max by (flow) (onceover_blocked_partitions) > 0
              or max by (flow) (last_over_time(onceover_failover_findings{code="source-topic-hidden"}[5m])) > 0
          )
            unless on (flow) onceover:outage_or_login
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "At least {{ $value }} partitions of flow {{ $labels.flow }} are blocked."
          description: The target rejects a record, a transform fails on one, or the source denies or hides a topic. onceover status names the partitions or topics, and prints the remedy.
          runbook: docs/guides/troubleshooting.md#symptoms

      # A counter that is there for the first time with more than 0 has no increase yet.
      - alert: OnceoverSourceGap
        expr: |
          sum by (flow) (increase(onceover_source_gap_records_total[1h])) > 0
            or sum by (flow) (
              last_over_time(onceover_source_gap_records_total[10m])
                unless last_over_time(onceover_source_gap_records_total[10m] offset 1h)
            ) > 0
        labels: { severity: critical }
        annotations:
          summary: Flow {{ $labels.flow }} lost records that the source deleted before they were read.
          description: The source's retention has overtaken the mirror, or records were deleted. They are gone; the log names the offsets. Raise the retention, or catch up faster.
          runbook: docs/reference/findings.md#source-gap

      - alert: OnceoverGuaranteeNotMet
        expr: max by (flow, effective) (onceover_guarantee{wanted="exactly-once", effective!="exactly-once"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} wants exactly-once and is {{ $labels.effective }}.
          description: Why is in /status and in onceover check. After a crash, records may be doubled.
          runbook: docs/reference/guarantees.md#guarantees

      - alert: OnceoverLagGrows
        expr: |
          onceover:lag_records:sum > 10000 and on (flow) deriv(onceover:lag_records:sum[30m]) > 0
            unless on (flow) onceover:outage_or_login
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} falls further behind, now by {{ $value }} records.
          description: More lanes (tasks.max) or more processes; docs/guides/troubleshooting.md#tuning says how to tell what is short.
          runbook: docs/guides/troubleshooting.md#tuning

      - alert: OnceoverLatencyHigh
        expr: onceover:replication_latency_seconds:p99 > 60
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: One record in a hundred of flow {{ $labels.flow }} arrives later than {{ $value | humanizeDuration }}.
          description: Counted from the record's timestamp. Old timestamps (a replay on the source) look the same.
          runbook: docs/guides/troubleshooting.md#tuning

      - alert: OnceoverTransactionsAborted
        expr: |
          sum by (flow) (rate(onceover_transactions_total{outcome!="committed"}[15m]))
            / sum by (flow) (rate(onceover_transactions_total[15m])) > 0.1
            unless on (flow) onceover:outage_or_login
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the transactions of flow {{ $labels.flow }} do not commit."
          description: Nothing is lost, but work is done twice. The log says why each was aborted.
          runbook: docs/guides/troubleshooting.md#tuning

      - alert: OnceoverFenced
        expr: sum by (flow) (increase(onceover_transactions_total{outcome="fenced"}[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: Processes of flow {{ $labels.flow }} fence each other.
          description: Two of them have one instance.id. Nothing is doubled, but neither gets far; give each its own. Transactions that run out of time (producer.override.transaction.timeout.ms) count as well.
          runbook: deploy/README.md#instance-ids

      - alert: OnceoverDeadLetters
        expr: |
          sum by (flow) (increase(onceover_dead_letters_total[15m])) > 0
            or sum by (flow) (
              last_over_time(onceover_dead_letters_total[10m])
                unless last_over_time(onceover_dead_letters_total[10m] offset 15m)
            ) > 0
        labels: { severity: warning }
        annotations:
          summary: Records of flow {{ $labels.flow }} went to the dead-letter topic.
          description: Their headers say which record it is and what was wrong.
          runbook: docs/guides/operating.md#replay-dead-lettered-records

      - alert: OnceoverRecordsSkipped
        expr: |
          sum by (flow) (increase(onceover_records_skipped_total{reason="error"}[15m])) > 0
            or sum by (flow) (
              last_over_time(onceover_records_skipped_total{reason="error"}[10m])
                unless last_over_time(onceover_records_skipped_total{reason="error"}[10m] offset 15m)
            ) > 0
        labels: { severity: warning }
        annotations:
          summary: Flow {{ $labels.flow }} has left out records that failed.
          description: errors.tolerance allows that, and the target lacks them. The log has the error. A dead-letter topic would keep such records.
          runbook: docs/guides/troubleshooting.md#symptoms

      - alert: OnceoverMaskUnmatched
        expr: max by (flow, transform, topic) (onceover_mask_unmatched) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The mask {{ $labels.transform }} of flow {{ $labels.flow }} finds no field in {{ or $labels.topic "any topic" }}.
          description: A field may be reaching the target unmasked, or no mask names the topic, which is then not mirrored. /status has the cause and the line to add.
          runbook: docs/reference/transforms.md#what-may-leave

      - alert: OnceoverRecordsRepaired
        expr: sum by (flow) (increase(onceover_records_repaired_total[1h])) > 0
        labels: { severity: info }
        annotations:
          summary: Flow {{ $labels.flow }} has mirrored records that its share group did not deliver again.
          description: No record was lost. The usual cause is a process that died or stalled, or a connection that was reset.
          runbook: docs/guides/operating.md#when-a-process-fails

      # It covers every task and check, also in a flow that has no topic yet or plans no failover. Masks have their own alert.
      - alert: OnceoverControlProblem
        expr: |
          max by (flow, task) (label_replace(onceover_control_problems, "task", "$1", "exported_task", "(.+)")) > 0
            unless on (flow, task) label_replace(onceover_mask_unmatched, "task", "masks", "", "")
            unless on (flow) onceover:outage_or_login
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The task "{{ $labels.task }}" of flow {{ $labels.flow }} has a problem.
          description: onceover status prints it, with its remedy.
          runbook: docs/guides/troubleshooting.md#alerts

      - alert: OnceoverBusy
        expr: nodejs_eventloop_delay_seconds > 0.5 and on (instance, job) onceover_build_info == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The process {{ $labels.instance }} has no processor time to spare.
          description: Its timers are late by {{ $value | humanizeDuration }}. Give it a core, or spread the lanes over more processes.
          runbook: docs/guides/troubleshooting.md#tuning

      - alert: OnceoverLabelRenamed
        expr: |
          group by (job) (
            onceover_flow_running{exported_flow!=""}
              or onceover_records_mirrored_total{exported_topic!=""} or onceover_records_mirrored_total{exported_partition!=""}
              or onceover_topic_state{exported_state!=""} or onceover_broker_problems{exported_cause!=""}
              or onceover_failover_findings{exported_code!=""} or onceover_failover_findings{exported_severity!=""}
              or onceover_guarantee{exported_wanted!=""} or onceover_guarantee{exported_effective!=""}
              or onceover_guarantee{exported_binding!=""} or onceover_transactions_total{exported_outcome!=""}
              or onceover_records_skipped_total{exported_reason!=""}
              or onceover_transform_seconds_count{exported_transform!=""} or onceover_mask_matches_total{exported_path!=""}
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus has renamed a label of onceover's metrics in job {{ $labels.job }}, so other alerts may be wrong.
          description: "The scrape targets have a label of the same name. Set honor_labels: true in the job, or rename the targets' label."
          runbook: deploy/README.md#monitoring

      # The rest is for the dashboard's first row. It looks back for the last sample of these three.
      - record: onceover:at_risk_seconds:max
        expr: max by (flow) (onceover_failover_at_risk_seconds) unless on (flow) onceover:cluster_down:min{role="source"} == 1
      - record: onceover:at_risk_seconds:timestamp
        expr: timestamp(onceover:at_risk_seconds:max)
      - record: onceover:failover_ready:undisturbed
        expr: |
          min by (flow) (onceover_failover_ready)
            and on (flow) onceover:at_risk_seconds:max
            unless on (flow) onceover_broker_problems > 0
            unless on (flow) onceover_failover_findings{code="lag-unknown"}

      # The first state that applies to each flow. Only an outage has a cluster label.
      - record: onceover:flow_state
        expr: |
          group by (flow, state, cluster) (
            label_replace(last_over_time(onceover:idle[7d]) == 1 and on (flow) last_over_time(onceover_flow_running[15m]), "state", "idle", "", "")
            or on (flow) label_replace(last_over_time(onceover:cluster_down:min[15m]) == 1 and on (flow) onceover:site, "state", "offline", "", "")
            or on (flow) label_replace(last_over_time(onceover:cluster_down:min{role="target"}[15m]) == 1, "state", "target-down", "", "")
            or on (flow) label_replace(
              last_over_time(onceover:cluster_down:min{role="source"}[15m]) == 1 and on (flow) last_over_time(onceover:promoted[1h]) == 1,
              "state", "unprotected", "", ""
            )
            or on (flow) label_replace(last_over_time(onceover:cluster_down:min{role="source"}[15m]) == 1, "state", "source-down", "", "")
            or on (flow) label_replace(max by (flow) (onceover_flow_running) == 0, "state", "not-running", "", "")
            or on (flow) label_replace(group by (flow) (onceover_flow_running) and on (flow) onceover:site, "state", "mirroring", "", "")
            or on (flow) label_replace(onceover:promoted == 1, "state", "promoted", "", "")
            or on (flow) label_replace(min by (flow) (onceover_failover_ready) == 0, "state", "not-ready", "", "")
            or on (flow) label_replace(group by (flow) (onceover_failover_ready), "state", "ready", "", "")
            or on (flow) label_replace(group by (flow) (onceover_flow_running), "state", "not-checked", "", "")
            or on (flow) label_replace(group by (flow) (last_over_time(onceover_flow_running[1h])), "state", "not-scraped", "", "")
          )
      # When the flow entered its state. The rule keeps its own earlier result.
      - record: onceover:flow_state:since
        expr: (onceover:flow_state:since and onceover:flow_state) or timestamp(onceover:flow_state)
