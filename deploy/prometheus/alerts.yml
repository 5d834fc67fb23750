# Alerts for a flashsale cluster. Each `runbook` annotation links to a section of the manual: by default in the copy that
# the package installs, or else below the URL in the external label `manual_url`.
#
#   critical   P0: sales have stopped or may be incorrect. Respond at once.
#   warning    P1: buyers are affected, or soon will be. Respond within an hour.
#   info       P2: needs attention. Respond by the next day.
#
# Use one job per cluster, with a name that starts with flashsale. `deploy/prometheus/check` tests every alert and
# checks its metrics against docs/reference/metrics.md.
groups:
  - name: flashsale-p0
    rules:
      - alert: FlashsaleLostMajority
        # Only a running replica reports an applied index. Nodes are counted instead if none reports the placement.
        expr: >
          count by (job) (
            (count by (job, shard) (flashsale_raft_applied_index) or 0 * max by (job, shard) (flashsale_raft_voters))
              <= max by (job, shard) (flashsale_raft_voters) / 2)
          or (sum by (job) (up{job=~"flashsale.*"}) <= count by (job) (up{job=~"flashsale.*"}) / 2
            unless on (job) flashsale_raft_voters)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: quorum lost, sales have stopped on at least one shard"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/recovery.md#lost-quorum'

      - alert: FlashsaleShardWithoutLeader
        # If all of a shard's replicas are down, only the other nodes report that it exists.
        expr: max by (job, shard) (flashsale_raft_is_leader or 0 * flashsale_raft_voters) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: shard {{ $labels.shard }} has no leader; its products cannot be sold"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#shard-without-a-leader'

      - alert: FlashsaleReplicasDiffer
        # A diverged node exits within seconds, so keep the alert firing after the gauge resets.
        expr: max by (job, shard) (max_over_time(flashsale_raft_differing_replicas[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: replicas of shard {{ $labels.shard }} have diverged"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/recovery.md#diverged-replica'

      - alert: FlashsaleProductFrozen
        expr: max by (job, shard) (flashsale_frozen_products) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} products in shard {{ $labels.shard }} are frozen by inconsistent accounting"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#frozen-product'

  - name: flashsale-p1
    rules:
      - alert: FlashsaleNodeDown
        expr: up{job=~"flashsale.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} is down; sales continue only with a quorum"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#node-down'

      # The age restarts with each leader, so repeated failures count too.
      - alert: FlashsaleBackupOverdue
        expr: >-
          max by (job) (flashsale_backup_age_seconds - flashsale_backup_interval_seconds) > 900
          or sum by (job) (increase(flashsale_backup_failures_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: scheduled backups are overdue or failing"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/backup.md#failures'

      - alert: FlashsaleBackupFailing
        expr: max by (job) (flashsale_backup_failing) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: every scheduled backup fails; flashsale cluster status has the error"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/backup.md#failures'

      - alert: FlashsaleSettingsDiffer
        # Settings may differ during a rolling restart, which counts as over once no node has started for 10 minutes.
        expr: >
          max by (job) (flashsale_differing_settings) > 0
            unless on (job) time() - max by (job) (process_start_time_seconds) < 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} settings that must be equal differ between the nodes"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#settings-differ'

      - alert: FlashsaleCommitSlow
        expr: >
          histogram_quantile(0.99,
            sum by (job, shard, le) (rate(flashsale_stage_duration_seconds_bucket{stage="commit"}[2m]))) > 0.1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: p99 commit latency of shard {{ $labels.shard }} is {{ $value | humanizeDuration }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#slow-commits'

      - alert: FlashsalePaymentsFail
        # Failures are declined cards and failed create or confirm calls, excluding calls that the provider deferred.
        # The denominator is failures plus successful confirmations, because a wrong key produces no confirmations.
        # The minimum of 40 calls (20 payments) avoids alerts on small samples.
        expr: >
          sum by (job) (rate(flashsale_payment_calls_total{endpoint=~"create_intent|confirm_intent",result!~"done|requires_action|in_use|lock_timeout|rate_limited"}[5m]))
            / sum by (job) (
              rate(flashsale_payment_calls_total{endpoint=~"create_intent|confirm_intent",result!~"done|requires_action|in_use|lock_timeout|rate_limited"}[5m])
              or rate(flashsale_payment_calls_total{endpoint="confirm_intent",result=~"done|requires_action"}[5m])) > 0.2
          and sum by (job) (increase(flashsale_payment_calls_total{endpoint=~"create_intent|confirm_intent"}[5m])) >= 40
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of payment attempts are failing"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#failing-payments'

      - alert: FlashsaleManyDeclines
        # The long window catches a card tester who is too slow for FlashsalePaymentsFail.
        expr: >
          sum by (job) (increase(flashsale_payment_declines_total[30m])) >= 30
          and sum by (job) (increase(flashsale_payment_declines_total[30m]))
            > 0.25 * sum by (job) (increase(flashsale_payment_calls_total{endpoint="confirm_intent",result=~"done|requires_action|declined"}[30m]))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} payments were declined in 30 minutes, possibly by card testing"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#many-declines'

      - alert: FlashsalePaymentAlarm
        expr: max by (job, shard, kind) (flashsale_payment_alarms) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} payment alarms of kind {{ $labels.kind }} are open"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#open-payment-alarm'

      - alert: FlashsalePaymentStuck
        expr: flashsale_payment_oldest_task_age_seconds{leg=~"capture|cancel|sync"} > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: a payment {{ $labels.leg }} has been pending for {{ $value | humanizeDuration }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#stuck-payments'

      - alert: FlashsalePaymentRequestsFail
        expr: sum by (job) (increase(flashsale_payment_request_failures_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the payment provider refuses payments or refunds because of the request or the account"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#refused-payment-requests'

      - alert: FlashsalePaymentKeysMismatch
        # One buyer can cause these errors too, so they must be more than a few, and than a tenth of the good payments.
        expr: >
          sum by (job) (increase(flashsale_payment_key_mismatches_total[15m])) > 2.5
          and sum by (job) (increase(flashsale_payment_key_mismatches_total[15m]))
            > 0.1 * sum by (job) (increase(flashsale_payment_calls_total{endpoint="confirm_intent",result=~"done|requires_action"}[15m]))
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: buyers are declined in the way that wrong payment keys cause"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#wrong-payment-keys'

      - alert: FlashsaleEventPollsFail
        # The next poll repeats the work of a failed one, so one or two failures need no attention.
        expr: sum by (job) (increase(flashsale_payment_event_polls_total{result="failed"}[1h])) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: polls of the payment provider's events fail; refunds and disputes may be missed"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#failing-event-polls'

      - alert: FlashsaleJwtKeysUnavailable
        expr: sum by (job, instance) (increase(flashsale_jwt_key_fetches_total{outcome="failed"}[1m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} cannot fetch the identity provider's keys"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#identity-provider-keys-unavailable'

      - alert: FlashsaleMailFailing
        expr: max by (job) (flashsale_mail_failing) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the mail server takes no mail, so buyers get no codes and no notice of their turn"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#mail-failing'

      - alert: FlashsaleCaptchaUnavailable
        expr: sum by (job, instance) (increase(flashsale_challenges_total{outcome="unjudged"}[1m])) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} cannot verify CAPTCHA tokens, so challenged buyers get 503"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#captcha-service-unavailable'

      - alert: FlashsaleEventsUntaken
        expr: max by (job, webhook, shard) (flashsale_event_delivery_failures) >= 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} consecutive deliveries from shard {{ $labels.shard }} to webhook {{ $labels.webhook }} failed"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#webhook-delivery-failures'

      - alert: FlashsaleEventsMissed
        expr: sum by (job, webhook) (increase(flashsale_events_missed_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} events for webhook {{ $labels.webhook }} were dropped"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#webhook-delivery-failures'

      - alert: FlashsaleSinkFailing
        # The two alerts above cover webhooks.
        expr: max by (job, sink) (flashsale_sink_failures{type!="webhook"}) >= 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} consecutive deliveries to sink {{ $labels.sink }} failed"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#failing-or-lagging-sink'

      - alert: FlashsaleSinkEventsMissed
        expr: sum by (job, sink) (increase(flashsale_sink_missed_events_total{type!="webhook"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} events for sink {{ $labels.sink }} were dropped"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#journal-filling'

      - alert: FlashsaleDeliveryLagging
        expr: max by (job, sink) (flashsale_sink_lag_seconds) > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: delivery to {{ $labels.sink }} is {{ $value | humanizeDuration }} behind"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#failing-or-lagging-sink'

      - alert: FlashsaleJournalFilling
        expr: >
          sum by (job, instance) (flashsale_journal_unacknowledged_bytes)
            / max by (job, instance) (flashsale_journal_limit_bytes) >= 0.5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: undelivered events fill {{ $value | humanizePercentage }} of the journal of {{ $labels.instance }}; at 100% they are dropped"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#journal-filling'

      - alert: FlashsaleJournalWriteFailing
        expr: max by (job, instance) (flashsale_journal_write_failing) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} cannot write its event journal"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#journal-or-archive-write-failures'

      - alert: FlashsaleArchiveFailing
        expr: max by (job, instance) (flashsale_archive_failing) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} cannot write or index its order archive"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#journal-or-archive-write-failures'

      - alert: FlashsaleJournalIncomplete
        # A new or lagging node fetches events and archive files from its peers within minutes.
        expr: sum by (job, instance) (flashsale_journal_missing_events) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} lacks {{ $value | humanize }} events"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#missing-events-or-archive-files'

      - alert: FlashsaleArchiveIncomplete
        expr: sum by (job, instance) (flashsale_archive_missing_files) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} lacks {{ $value }} archive files"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#missing-events-or-archive-files'

      - alert: FlashsaleMemoryHigh
        expr: flashsale_memory_used_bytes / flashsale_memory_limit_bytes >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit; near the limit, it stores no new holds"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#high-memory-use'

      - alert: FlashsaleOverloaded
        expr: >
          sum by (job) (rate(flashsale_http_requests_shed_total[1m]))
            + sum by (job) (rate(flashsale_attempts_total{outcome="overloaded"}[1m])) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: overloaded, shedding {{ $value | humanize }} requests per second"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#overload'

      - alert: FlashsaleAttemptsUnsettled
        expr: >
          sum by (job) (rate(flashsale_attempts_total{outcome=~"unavailable|outcome_unknown|internal_error"}[1m]))
            / sum by (job) (rate(flashsale_attempts_total[1m])) > 0.05
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of attempts get no definite result"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#attempts-without-a-definite-result'

      - alert: FlashsaleFaults
        expr: sum by (job, instance) (increase(flashsale_http_request_panics_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: a request handler panicked on {{ $labels.instance }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#handler-panics'

      - alert: FlashsaleNodeDegraded
        expr: flashsale_node_degraded == 1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} is slow, stuck or failing"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#degraded-node'

      - alert: FlashsaleFileDamaged
        expr: increase(flashsale_damaged_files_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} found a damaged file; run flashsale audit before restarting it"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/recovery.md#damaged-files'

      - alert: FlashsaleLogShortOfRoom
        expr: flashsale_log_short_of_room == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} is full; the node is giving up leadership and will exit"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/recovery.md#full-disk'

      - alert: FlashsaleClocksApart
        expr: max by (job) (flashsale_clock_spread_seconds) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node clocks differ by {{ $value | humanizeDuration }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#clock-skew'

      - alert: FlashsaleLogTimeWrong
        expr: max by (job) (abs(flashsale_log_time_offset_seconds)) > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: log time differs from the nodes' clocks by {{ $value | humanizeDuration }}, so sales open at the wrong time"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#wrong-log-time'

      - alert: FlashsaleCannotHeal
        expr: max by (job) (flashsale_healing_blocked_nodes) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the cluster cannot restore the replicas of a node"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#cannot-heal'

      - alert: FlashsaleHealingStuck
        expr: max by (job) (flashsale_healing) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: a rejoin or a move of replicas has not finished within an hour"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#cannot-heal'

      - alert: FlashsaleNodeRejoined
        expr: time() - max by (job, node) (flashsale_rejoin_timestamp_seconds > 0) < 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.node }} lost its data directory, and began to rejoin {{ $value | humanizeDuration }} ago"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#recent-rejoin'

      - alert: FlashsaleCommitmentOverdue
        expr: max by (job, group) (flashsale_draw_wait_seconds{step="commitment"}) > 30
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the draw of {{ $labels.group }} has waited {{ $value | humanizeDuration }} for its commitment"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#commitment-overdue'

      - alert: FlashsaleBeaconOverdue
        expr: max by (job, group) (flashsale_draw_wait_seconds{step="beacon"}) > 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the beacon round of the draw of {{ $labels.group }} is {{ $value | humanizeDuration }} overdue"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#beacon-overdue'

      - alert: FlashsaleDrawLate
        # A draw stays late for as long as its proof is kept, so alert only during the first hour.
        expr: >
          max by (job, group) (flashsale_draw_late) > 0
            unless max by (job, group) (flashsale_draw_late offset 1h) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the draw of {{ $labels.group }} was committed late and is unproven"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#late-commitment'

      - alert: FlashsaleStockShortfall
        expr: max by (job, product) (flashsale_stock_active_shortfall_units) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} held or sold units of {{ $labels.product }} do not exist"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#stock-shortfall'

      - alert: FlashsaleGateFailingOpen
        expr: increase(flashsale_gate_failed_open_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has no quorum, and lets visitors through a gate without slots"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#gate-failing-open'

      - alert: FlashsaleQueueNearlyFull
        expr: max by (job, group) (flashsale_queue_fill_ratio) > 0.9
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the queue of {{ $labels.group }} is {{ $value | humanizePercentage }} full"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#queue-nearly-full'

  - name: flashsale-p2
    rules:
      - alert: FlashsaleDisputeOpen
        expr: sum by (job) (max by (job, shard) (flashsale_disputes_open)) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} orders have an open dispute"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#open-dispute'

      - alert: FlashsaleReplicaBehind
        expr: max by (job, shard, node) (flashsale_raft_replication_lag_entries) > 1000
        for: 2m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.node }} is {{ $value }} entries behind in shard {{ $labels.shard }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#replica-lag'

      - alert: FlashsaleApplyBehind
        expr: flashsale_raft_apply_lag_entries > 1000
        for: 2m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has {{ $value }} unapplied entries in shard {{ $labels.shard }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#replica-lag'

      - alert: FlashsaleElections
        expr: max by (job, shard) (changes(flashsale_raft_term[10m])) > 3
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: shard {{ $labels.shard }} held {{ $value }} elections in 10 minutes"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#frequent-elections'

      - alert: FlashsaleDiskSlow
        expr: >
          histogram_quantile(0.99,
            sum by (job, instance, le) (rate(flashsale_log_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: p99 log sync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#slow-commits'

      - alert: FlashsaleDiskFilling
        expr: flashsale_disk_available_bytes / flashsale_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk space left"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/recovery.md#full-disk'

      - alert: FlashsaleFilesShort
        expr: process_open_fds{job=~"flashsale.*"} / process_max_fds > 0.9
        for: 1m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptor limit"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#file-descriptor-limit'

      - alert: FlashsaleCertificateExpires
        expr: flashsale_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: the certificate that {{ $labels.instance }} presents to {{ $labels.to }} expires in {{ $value | humanizeDuration }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/credentials.md#renew-certificates'

      - alert: FlashsaleCaExpires
        expr: min by (job) (flashsale_ca_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: the CA of the nodes' certificates expires in {{ $value | humanizeDuration }}"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/credentials.md#rotate-the-ca'

      - alert: FlashsaleEventsRefused
        expr: sum by (job) (increase(flashsale_webhooks_total{outcome="refused"}[15m])) > 20
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} payment provider events were rejected in 15 minutes"
          runbook: '{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}/docs/operate/alerts.md#rejected-provider-events'
