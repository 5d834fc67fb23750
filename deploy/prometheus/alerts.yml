# The alerts of a flashsale cluster. Whoever is woken finds what to do in docs/operations.md, where `runbook` points.
#
#   critical   P0: nothing is sold, or what is sold may be wrong. Somebody gets up.
#   warning    P1: buyers notice, or will soon. Somebody looks within the hour.
#   info       P2: something is not as it should be. Somebody looks tomorrow.
#
# A job is a cluster: whoever watches several gives each a job of its own, whose name begins with flashsale. The metrics are
# those of docs/metrics.md; `deploy/prometheus/check` holds the two together and tries every alert.
groups:
  - name: flashsale-p0
    rules:
      - alert: FlashsaleLostMajority
        expr: sum by (job) (up{job=~"flashsale.*"}) <= count by (job) (up{job=~"flashsale.*"}) / 2
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} nodes answer, which is no majority: nothing is sold"
          runbook: docs/operations.md#lost-majority

      - alert: FlashsaleShardWithoutLeader
        expr: max by (job, shard) (flashsale_raft_is_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: shard {{ $labels.shard }} has no leader: none of its products is sold"
          runbook: docs/operations.md#a-shard-without-a-leader

      - alert: FlashsaleReplicasDiffer
        # The node that is wrong ends itself within seconds: whoever scrapes seldom must not miss it.
        expr: max by (job, shard) (max_over_time(flashsale_raft_differing_replicas[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: replicas of shard {{ $labels.shard }} have different states"
          runbook: docs/operations.md#a-node-that-differs-from-the-others

      - alert: FlashsaleProductFrozen
        expr: max by (job, shard) (flashsale_frozen_products) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: the books of {{ $value }} products of shard {{ $labels.shard }} do not add up, and they are out of sale"
          runbook: docs/operations.md#a-frozen-product

  - name: flashsale-p1
    rules:
      - alert: FlashsaleNodeDown
        expr: up{job=~"flashsale.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} does not answer; sales need a majority of the nodes"
          runbook: docs/operations.md#a-node-that-is-down

      - alert: FlashsaleCommitSlow
        expr: >
          histogram_quantile(0.99,
            sum by (job, shard, le) (rate(flashsale_stage_duration_seconds_bucket{stage="commit"}[2m]))) > 0.1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: one in a hundred commits of shard {{ $labels.shard }} takes {{ $value | humanizeDuration }}"
          runbook: docs/operations.md#slow-commits

      - alert: FlashsalePaymentsFail
        # A payment is created and then confirmed. Each card that the provider did not take counts, and each time that it could not
        # be asked for either; not what it put off. With a key that is wrong nothing is ever confirmed: what failed is counted, and
        # divided by itself and what did not. Of a few payments one proves nothing: these are
        # twenty, of two calls each.
        expr: >
          sum by (job) (rate(flashsale_payment_calls_total{endpoint=~"create_intent|confirm_intent",result!~"done|requires_action|in_use|lock_timeout|rate_limited"}[5m]))
            / sum by (job) (
              rate(flashsale_payment_calls_total{endpoint=~"create_intent|confirm_intent",result!~"done|requires_action|in_use|lock_timeout|rate_limited"}[5m])
              or rate(flashsale_payment_calls_total{endpoint="confirm_intent",result=~"done|requires_action"}[5m])) > 0.2
          and sum by (job) (increase(flashsale_payment_calls_total{endpoint=~"create_intent|confirm_intent"}[5m])) >= 40
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: of all tries to pay {{ $value | humanizePercentage }} fail"
          runbook: docs/operations.md#payments-that-fail

      - alert: FlashsalePaymentAlarm
        expr: max by (job, shard, kind) (flashsale_payment_alarms) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} payments are {{ $labels.kind }}: money is not where it should be"
          runbook: docs/operations.md#an-open-payment-alarm

      - alert: FlashsalePaymentStuck
        expr: flashsale_payment_oldest_task_age_seconds{leg=~"capture|cancel"} > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the {{ $labels.leg }} of a payment has been under way for {{ $value | humanizeDuration }}"
          runbook: docs/operations.md#payments-that-get-stuck

      - alert: FlashsaleEventsUntaken
        expr: max by (job, webhook, shard) (flashsale_event_delivery_failures) >= 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the webhook {{ $labels.webhook }} takes no events of shard {{ $labels.shard }}: {{ $value }} tries failed in a row"
          runbook: docs/operations.md#events-that-are-not-taken

      - alert: FlashsaleEventsMissed
        expr: sum by (job, webhook) (increase(flashsale_events_missed_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} events are lost to the webhook {{ $labels.webhook }}"
          runbook: docs/operations.md#events-that-are-not-taken

      - alert: FlashsaleOverloaded
        expr: >
          sum by (job) (rate(flashsale_http_requests_shed_total[1m]))
            + sum by (job) (rate(flashsale_attempts_total{outcome="overloaded"}[1m])) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} requests a second are turned away for want of capacity"
          runbook: docs/operations.md#overload

      - alert: FlashsaleAttemptsUnsettled
        expr: >
          sum by (job) (rate(flashsale_attempts_total{outcome=~"unavailable|outcome_unknown|internal_error"}[1m]))
            / sum by (job) (rate(flashsale_attempts_total[1m])) > 0.05
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of all attempts get no definite answer"
          runbook: docs/operations.md#attempts-without-an-answer

      - alert: FlashsaleFaults
        expr: sum by (job, instance) (increase(flashsale_http_request_panics_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} met a fault of its own while it answered a request"
          runbook: docs/operations.md#faults-of-the-server

      - alert: FlashsaleLogShortOfRoom
        expr: flashsale_log_short_of_room == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} is full: it leads nothing, and is about to end"
          runbook: docs/operations.md#a-full-disk

      - alert: FlashsaleClocksApart
        expr: max by (job) (flashsale_clock_spread_seconds) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the nodes' clocks lie {{ $value | humanizeDuration }} apart"
          runbook: docs/operations.md#clocks-that-lie-apart

  - name: flashsale-p2
    rules:
      - alert: FlashsaleReplicaBehind
        expr: max by (job, shard, node) (flashsale_raft_replication_lag_entries) > 1000
        for: 2m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.node }} is {{ $value }} entries behind in shard {{ $labels.shard }}"
          runbook: docs/operations.md#a-replica-that-is-behind

      - alert: FlashsaleApplyBehind
        expr: flashsale_raft_apply_lag_entries > 1000
        for: 2m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has {{ $value }} entries of shard {{ $labels.shard }} in its log and not in its state"
          runbook: docs/operations.md#a-replica-that-is-behind

      - alert: FlashsaleElections
        expr: max by (job, shard) (changes(flashsale_raft_term[10m])) > 3
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: shard {{ $labels.shard }} elected {{ $value }} times in ten minutes"
          runbook: docs/operations.md#many-elections

      - alert: FlashsaleDiskSlow
        expr: >
          histogram_quantile(0.99,
            sum by (job, instance, le) (rate(flashsale_log_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: one in a hundred syncs of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          runbook: docs/operations.md#slow-commits

      - alert: FlashsaleDiskFilling
        expr: flashsale_disk_available_bytes / flashsale_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is left"
          runbook: docs/operations.md#a-full-disk

      - alert: FlashsaleFilesShort
        expr: process_open_fds{job=~"flashsale.*"} / process_max_fds > 0.9
        for: 1m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has {{ $value | humanizePercentage }} of all the files and sockets open that it may"
          runbook: docs/operations.md#too-few-files

      - alert: FlashsaleCertificateExpires
        expr: flashsale_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: the certificate that {{ $labels.instance }} shows to {{ $labels.to }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/operations.md#renew-them

      - alert: FlashsaleEventsRefused
        expr: sum by (job) (increase(flashsale_webhooks_total{outcome="refused"}[15m])) > 20
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} events that came in the payment provider's name were refused in a quarter of an hour"
          runbook: docs/operations.md#refused-events
