# Tests for `promtool test rules`. Each compares the full set of firing alerts, so an unexpected alert fails it.
rule_files:
  - alerts.yml
evaluation_interval: 15s

tests:
  - name: a healthy sale with a failover, declined cards and a slow refund fires nothing
    interval: 15s
    input_series:
      - { series: 'up{job="flashsale", instance="a"}', values: '1x120' }
      - { series: 'up{job="flashsale", instance="b"}', values: '1x120' }
      - { series: 'up{job="flashsale", instance="c"}', values: '1x40 0x1 1x80' }
      - { series: 'flashsale_raft_is_leader{job="flashsale", instance="a", shard="0"}', values: '0x41 1x80' }
      - { series: 'flashsale_raft_is_leader{job="flashsale", instance="c", shard="0"}', values: '1x40 _ 0x80' }
      - { series: 'flashsale_raft_term{job="flashsale", instance="a", shard="0"}', values: '1x41 2x80' }
      - { series: 'flashsale_raft_differing_replicas{job="flashsale", instance="a", shard="0"}', values: '0x120' }
      - { series: 'flashsale_frozen_products{job="flashsale", instance="a", shard="0"}', values: '0x120' }
      - { series: 'flashsale_stage_duration_seconds_bucket{job="flashsale", instance="a", shard="0", stage="commit", le="0.01"}', values: '0+99x120' }
      - { series: 'flashsale_stage_duration_seconds_bucket{job="flashsale", instance="a", shard="0", stage="commit", le="0.1"}', values: '0+100x120' }
      - { series: 'flashsale_stage_duration_seconds_bucket{job="flashsale", instance="a", shard="0", stage="commit", le="+Inf"}', values: '0+100x120' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="create_intent", result="done"}', values: '0+10x120' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="done"}', values: '0+9x120' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="declined"}', values: '0+1x120' }
      - { series: 'flashsale_payment_alarms{job="flashsale", instance="a", shard="0", kind="compensating"}', values: '0x20 1x40 0x60' }
      - { series: 'flashsale_payment_oldest_task_age_seconds{job="flashsale", instance="a", leg="refund"}', values: '0+15x120' }
      - { series: 'flashsale_payment_oldest_task_age_seconds{job="flashsale", instance="a", leg="capture"}', values: '2x120' }
      - { series: 'flashsale_http_requests_shed_total{job="flashsale", instance="a"}', values: '0x120' }
      - { series: 'flashsale_attempts_total{job="flashsale", instance="a", outcome="sold_out"}', values: '0+100000x120' }
      - { series: 'flashsale_attempts_total{job="flashsale", instance="a", outcome="overloaded"}', values: '0x120' }
      - { series: 'flashsale_attempts_total{job="flashsale", instance="a", outcome="unavailable"}', values: '0x40 0+10x80' }
      - { series: 'flashsale_http_request_panics_total{job="flashsale", instance="a"}', values: '0x120' }
      - { series: 'flashsale_log_short_of_room{job="flashsale", instance="a"}', values: '0x120' }
      - { series: 'flashsale_clock_spread_seconds{job="flashsale", instance="a", shard="0"}', values: '0.004x120' }
      - { series: 'flashsale_log_time_offset_seconds{job="flashsale", instance="a", shard="0"}', values: '-0.3x120' }
      - { series: 'flashsale_raft_replication_lag_entries{job="flashsale", instance="a", shard="0", node="3"}', values: '0x40 90000-30000x3 0x76' }
      - { series: 'flashsale_raft_apply_lag_entries{job="flashsale", instance="a", shard="0"}', values: '3x120' }
      - { series: 'flashsale_log_sync_duration_seconds_bucket{job="flashsale", instance="a", le="0.001"}', values: '0+100x120' }
      - { series: 'flashsale_log_sync_duration_seconds_bucket{job="flashsale", instance="a", le="+Inf"}', values: '0+100x120' }
      - { series: 'flashsale_disk_available_bytes{job="flashsale", instance="a"}', values: '50x120' }
      - { series: 'flashsale_disk_size_bytes{job="flashsale", instance="a"}', values: '100x120' }
      - { series: 'process_open_fds{job="flashsale", instance="a"}', values: '100x120' }
      - { series: 'process_max_fds{job="flashsale", instance="a"}', values: '1024x120' }
      - { series: 'flashsale_webhooks_total{job="flashsale", instance="a", outcome="refused"}', values: '0x60 1x60' }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: [] }

  - name: a shard loses its replica while most nodes are up
    interval: 15s
    input_series:
      - { series: 'up{job="flashsale", instance="a"}', values: '1x40' }
      - { series: 'up{job="flashsale", instance="b"}', values: '1x40' }
      - { series: 'up{job="flashsale", instance="c"}', values: '1x10 0x30' }
      - { series: 'flashsale_raft_voters{job="flashsale", instance="a", shard="0"}', values: '1x40' }
      - { series: 'flashsale_raft_applied_index{job="flashsale", instance="c", shard="0"}', values: '7x10 stale' }
      - { series: 'flashsale_raft_is_leader{job="flashsale", instance="c", shard="0"}', values: '1x10 stale' }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 2m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="FlashsaleLostMajority"}', value: 1 }
          - { labels: '{alertname="FlashsaleShardWithoutLeader"}', value: 1 }
          - { labels: '{alertname="FlashsaleNodeDown"}', value: 1 }

  - name: lost gateways do not cost a quorum
    interval: 15s
    input_series:
      - { series: 'up{job="flashsale", instance="a"}', values: '1x40' }
      - { series: 'up{job="flashsale", instance="b"}', values: '0x40' }
      - { series: 'flashsale_raft_voters{job="flashsale", instance="a", shard="0"}', values: '1x40' }
      - { series: 'flashsale_raft_applied_index{job="flashsale", instance="a", shard="0"}', values: '7x40' }
      - { series: 'flashsale_raft_is_leader{job="flashsale", instance="a", shard="0"}', values: '1x40' }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="FlashsaleNodeDown"}', value: 1 }

  - name: two of three nodes are down
    interval: 15s
    input_series:
      - { series: 'up{job="flashsale", instance="a"}', values: '1x40' }
      - { series: 'up{job="flashsale", instance="b"}', values: '1x10 0x30' }
      - { series: 'up{job="flashsale", instance="c"}', values: '1x10 0x30' }
      # The remaining node has no quorum, so it stops reporting leadership.
      - { series: 'flashsale_raft_is_leader{job="flashsale", instance="a", shard="0"}', values: '1x10 0x30' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 3m, exp_samples: [] }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleLostMajority", alertstate="firing", job="flashsale", severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleShardWithoutLeader", alertstate="firing", job="flashsale", shard="0", severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleNodeDown", alertstate="firing", job="flashsale", instance="b", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleNodeDown", alertstate="firing", job="flashsale", instance="c", severity="warning"}', value: 1 }
    alert_rule_test:
      - alertname: FlashsaleLostMajority
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: flashsale, severity: critical }
            exp_annotations:
              summary: "flashsale: quorum lost, sales have stopped on at least one shard"
              runbook: file:///usr/share/doc/flashsale/docs/operate/recovery.md#lost-quorum

  - name: a divergence seen in one scrape fires for that cluster only
    interval: 15s
    input_series:
      - { series: 'flashsale_raft_differing_replicas{job="flashsale-eu", instance="a", shard="1"}', values: '0x10 1 0x40' }
      - { series: 'flashsale_raft_differing_replicas{job="flashsale-us", instance="a", shard="1"}', values: '0x51' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleReplicasDiffer", alertstate="firing", job="flashsale-eu", shard="1", severity="critical"}', value: 1 }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: [] }

  - name: all replicas report a frozen product
    interval: 15s
    input_series:
      - { series: 'flashsale_frozen_products{job="flashsale", instance="a", shard="2"}', values: '0x3 1x5' }
      - { series: 'flashsale_frozen_products{job="flashsale", instance="b", shard="2"}', values: '0x3 1x5' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 1m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleProductFrozen", alertstate="firing", job="flashsale", shard="2", severity="critical"}', value: 1 }

  - name: a slow disk slows commits
    interval: 15s
    input_series:
      - { series: 'flashsale_stage_duration_seconds_bucket{job="flashsale", instance="a", shard="0", stage="commit", le="0.1"}', values: '0+90x60' }
      - { series: 'flashsale_stage_duration_seconds_bucket{job="flashsale", instance="a", shard="0", stage="commit", le="0.25"}', values: '0+100x60' }
      - { series: 'flashsale_stage_duration_seconds_bucket{job="flashsale", instance="a", shard="0", stage="commit", le="+Inf"}', values: '0+100x60' }
      - { series: 'flashsale_log_sync_duration_seconds_bucket{job="flashsale", instance="a", le="0.05"}', values: '0+90x60' }
      - { series: 'flashsale_log_sync_duration_seconds_bucket{job="flashsale", instance="a", le="0.1"}', values: '0+100x60' }
      - { series: 'flashsale_log_sync_duration_seconds_bucket{job="flashsale", instance="a", le="+Inf"}', values: '0+100x60' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleCommitSlow", alertstate="firing", job="flashsale", shard="0", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleDiskSlow", alertstate="firing", job="flashsale", instance="a", severity="info"}', value: 1 }

  - name: a third of payments fail; 3-D Secure and small samples do not fire
    interval: 15s
    input_series:
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="create_intent", result="done"}', values: '0+6x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="done"}', values: '0+4x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="declined"}', values: '0+1x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="b", endpoint="confirm_intent", result="timed_out"}', values: '0+1x40' }
      # A high share of 3-D Secure is not a failure.
      - { series: 'flashsale_payment_calls_total{job="flashsale-asked", instance="a", endpoint="create_intent", result="done"}', values: '0+20x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-asked", instance="a", endpoint="confirm_intent", result="requires_action"}', values: '0+18x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-asked", instance="a", endpoint="confirm_intent", result="declined"}', values: '0+2x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-small", instance="a", endpoint="confirm_intent", result="done"}', values: '0x20 2x20' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-small", instance="a", endpoint="confirm_intent", result="declined"}', values: '0x20 1x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentsFail", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }

  - name: a wrong key or an unreachable provider fails payment creation; one buyer does not fire
    interval: 15s
    input_series:
      - { series: 'flashsale_payment_calls_total{job="flashsale-key", instance="a", endpoint="create_intent", result="unauthorized"}', values: '0+5x80' }
      # Healthy for the first ten minutes.
      - { series: 'flashsale_payment_calls_total{job="flashsale-cut-off", instance="a", endpoint="create_intent", result="done"}', values: '0+5x40 200x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-cut-off", instance="a", endpoint="confirm_intent", result="done"}', values: '0+5x40 200x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-cut-off", instance="b", endpoint="create_intent", result="unreachable"}', values: '_x40 0+5x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-small", instance="a", endpoint="create_intent", result="unreachable"}', values: '0+3x8 24x72' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentsFail", alertstate="firing", job="flashsale-key", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 14m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentsFail", alertstate="firing", job="flashsale-key", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsalePaymentsFail", alertstate="firing", job="flashsale-cut-off", severity="warning"}', value: 1 }
    alert_rule_test:
      - alertname: FlashsalePaymentsFail
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: flashsale-key, severity: warning }
            exp_annotations:
              summary: "flashsale-key: 100% of payment attempts are failing"
              runbook: file:///usr/share/doc/flashsale/docs/operate/alerts.md#failing-payments

  - name: slow card testing fires; the declines of a large sale or of a few buyers do not
    interval: 1m
    input_series:
      - { series: 'flashsale_payment_declines_total{job="flashsale", instance="a"}', values: '0+1x40' }
      - { series: 'flashsale_payment_declines_total{job="flashsale", instance="b"}', values: '0+1x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="declined"}', values: '0+2x40' }
      - { series: 'flashsale_payment_declines_total{job="flashsale-large", instance="a"}', values: '0+50x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-large", instance="a", endpoint="confirm_intent", result="declined"}', values: '0+50x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-large", instance="a", endpoint="confirm_intent", result="done"}', values: '0+450x40' }
      - { series: 'flashsale_payment_declines_total{job="flashsale-small", instance="a"}', values: '0x20 9x20' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-small", instance="a", endpoint="confirm_intent", result="declined"}', values: '0x20 9x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 35m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleManyDeclines", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }

  - name: payments are created but every card is declined
    interval: 15s
    input_series:
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="create_intent", result="done"}', values: '0+5x40' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="declined"}', values: '0+5x40' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentsFail", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }

  - name: an open payment alarm and a stuck capture
    interval: 1m
    input_series:
      - { series: 'flashsale_payment_alarms{job="flashsale", instance="a", shard="0", kind="unsettled"}', values: '1x60' }
      - { series: 'flashsale_payment_alarms{job="flashsale", instance="b", shard="0", kind="unsettled"}', values: '1x60' }
      - { series: 'flashsale_payment_oldest_task_age_seconds{job="flashsale", instance="a", leg="capture"}', values: '0+60x60' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: [] }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentAlarm", alertstate="firing", job="flashsale", shard="0", kind="unsettled", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsalePaymentStuck", alertstate="firing", job="flashsale", instance="a", leg="capture", severity="warning"}', value: 1 }

  - name: disputes are counted once per shard until they close
    interval: 1m
    input_series:
      - { series: 'flashsale_disputes_open{job="flashsale", instance="a", shard="0"}', values: '2x20 0x20' }
      - { series: 'flashsale_disputes_open{job="flashsale", instance="b", shard="0"}', values: '2x20 0x20' }
      - { series: 'flashsale_disputes_open{job="flashsale", instance="a", shard="1"}', values: '1x20 0x20' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: [] }
    alert_rule_test:
      - alertname: FlashsaleDisputeOpen
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: flashsale, severity: info }
            exp_annotations:
              summary: "flashsale: 3 orders have an open dispute"
              runbook: file:///usr/share/doc/flashsale/docs/operate/alerts.md#open-dispute

  - name: one refused payment request and repeated poll failures fire; one failed poll does not
    interval: 5m
    input_series:
      - { series: 'flashsale_payment_request_failures_total{job="flashsale", instance="a"}', values: '0x13 1x6' }
      - { series: 'flashsale_payment_event_polls_total{job="flashsale", instance="a", result="failed"}', values: '0x10 1+1x10' }
      - { series: 'flashsale_payment_event_polls_total{job="flashsale-blip", instance="a", result="failed"}', values: '0x10 1x10' }
      - { series: 'flashsale_payment_event_polls_total{job="flashsale-blip", instance="a", result="completed"}', values: '0+4x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 72m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentRequestsFail", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleEventPollsFail", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }

  - name: unknown payment methods fire if they are many; one, or a few among many payments, do not
    interval: 1m
    input_series:
      - { series: 'flashsale_payment_key_mismatches_total{job="flashsale", instance="a"}', values: '0x15 3x5' }
      - { series: 'flashsale_payment_calls_total{job="flashsale", instance="a", endpoint="confirm_intent", result="done"}', values: '0x20' }
      - { series: 'flashsale_payment_key_mismatches_total{job="flashsale-one", instance="a"}', values: '0x15 1x5' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-one", instance="a", endpoint="confirm_intent", result="done"}', values: '0x20' }
      - { series: 'flashsale_payment_key_mismatches_total{job="flashsale-busy", instance="a"}', values: '0x15 3x5' }
      - { series: 'flashsale_payment_calls_total{job="flashsale-busy", instance="a", endpoint="confirm_intent", result="done"}', values: '0+10x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 18m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsalePaymentKeysMismatch", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }

  - name: lasting failures of the identity provider and the CAPTCHA service fire; single ones do not
    interval: 15s
    input_series:
      - { series: 'flashsale_jwt_key_fetches_total{job="flashsale", instance="a", outcome="failed"}', values: '0+1x40' }
      - { series: 'flashsale_jwt_key_fetches_total{job="flashsale", instance="b", outcome="failed"}', values: '0x28 1x12' }
      - { series: 'flashsale_challenges_total{job="flashsale", instance="a", outcome="unjudged"}', values: '0+5x40' }
      - { series: 'flashsale_challenges_total{job="flashsale", instance="b", outcome="unjudged"}', values: '0x30 1x10' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleJwtKeysUnavailable", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleCaptchaUnavailable", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }

  - name: a lasting outage of mail fires, with a link to the site's manual
    interval: 15s
    external_labels: { manual_url: https://git.example/flashsale }
    input_series:
      - { series: 'flashsale_mail_failing{job="flashsale", instance="a"}', values: '1x20' }
      - { series: 'flashsale_mail_failing{job="flashsale-brief", instance="a"}', values: '0x16 1x4' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FlashsaleMailFailing
        exp_alerts:
          - exp_labels: { job: flashsale, severity: warning }
            exp_annotations:
              summary: "flashsale: the mail server takes no mail, so buyers get no codes and no notice of their turn"
              runbook: https://git.example/flashsale/docs/operate/alerts.md#mail-failing

  - name: load shedding and unknown outcomes
    interval: 15s
    input_series:
      - { series: 'flashsale_http_requests_shed_total{job="flashsale", instance="a"}', values: '0+300x20' }
      - { series: 'flashsale_attempts_total{job="flashsale", instance="a", outcome="sold_out"}', values: '0+800x20' }
      - { series: 'flashsale_attempts_total{job="flashsale", instance="a", outcome="overloaded"}', values: '0+15x20' }
      - { series: 'flashsale_attempts_total{job="flashsale", instance="a", outcome="outcome_unknown"}', values: '0+100x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleOverloaded", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleAttemptsUnsettled", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }

  - name: a webhook outage with dropped events fires; occasional failures do not
    interval: 15s
    input_series:
      - { series: 'flashsale_event_delivery_failures{job="flashsale", instance="a", webhook="books", shard="0"}', values: '0+1x80' }
      - { series: 'flashsale_event_delivery_failures{job="flashsale", instance="a", webhook="books", shard="1"}', values: '0x80' }
      - { series: 'flashsale_event_delivery_failures{job="flashsale", instance="a", webhook="mail", shard="0"}', values: '0 1 2 3 0x77' }
      - { series: 'flashsale_events_missed_total{job="flashsale", instance="a", webhook="books"}', values: '0x60 7x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleEventsUntaken", alertstate="firing", job="flashsale", webhook="books", shard="0", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 17m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleEventsMissed", alertstate="firing", job="flashsale", webhook="books", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleEventsUntaken", alertstate="firing", job="flashsale", webhook="books", shard="0", severity="warning"}', value: 1 }

  - name: a sink outage fires as it fails, lags, fills the journal and loses events
    interval: 15s
    input_series:
      - { series: 'flashsale_sink_failures{job="flashsale", instance="a", sink="db", type="postgres", shard="0"}', values: '0+1x160' }
      - { series: 'flashsale_sink_failures{job="flashsale", instance="a", sink="mail", type="webhook", shard="0"}', values: '0+1x160' }
      - { series: 'flashsale_sink_lag_seconds{job="flashsale", instance="a", sink="db", type="postgres", shard="0"}', values: '0+15x160' }
      - { series: 'flashsale_sink_lag_seconds{job="flashsale", instance="a", sink="bus", type="kafka", shard="0"}', values: '60x160' }
      - { series: 'flashsale_sink_missed_events_total{job="flashsale", instance="a", sink="db", type="postgres"}', values: '0x140 7x20' }
      - { series: 'flashsale_journal_unacknowledged_bytes{job="flashsale", instance="a", shard="0"}', values: '0+3x160' }
      - { series: 'flashsale_journal_unacknowledged_bytes{job="flashsale", instance="a", shard="1"}', values: '0+3x160' }
      - { series: 'flashsale_journal_limit_bytes{job="flashsale", instance="a"}', values: '1000x160' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 2m
        exp_samples: []
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleSinkFailing", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 18m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleSinkFailing", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleDeliveryLagging", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 22m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleSinkFailing", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleDeliveryLagging", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleJournalFilling", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 37m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleSinkFailing", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleDeliveryLagging", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleJournalFilling", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleSinkEventsMissed", alertstate="firing", job="flashsale", sink="db", severity="warning"}', value: 1 }

  - name: lasting journal, archive and memory problems fire; a node that catches up does not
    interval: 15s
    input_series:
      - { series: 'flashsale_journal_write_failing{job="flashsale", instance="a", shard="0"}', values: '1x80' }
      - { series: 'flashsale_archive_failing{job="flashsale", instance="a", shard="0"}', values: '1x80' }
      - { series: 'flashsale_journal_missing_events{job="flashsale", instance="a", shard="0"}', values: '500x80' }
      - { series: 'flashsale_archive_missing_files{job="flashsale", instance="a", shard="0"}', values: '2x80' }
      - { series: 'flashsale_memory_used_bytes{job="flashsale", instance="a"}', values: '80x80' }
      - { series: 'flashsale_memory_limit_bytes{job="flashsale", instance="a"}', values: '100x80' }
      - { series: 'flashsale_journal_missing_events{job="flashsale", instance="b", shard="0"}', values: '500x20 0x60' }
      - { series: 'flashsale_archive_missing_files{job="flashsale", instance="b", shard="0"}', values: '2x20 0x60' }
      - { series: 'flashsale_memory_used_bytes{job="flashsale", instance="b"}', values: '79x80' }
      - { series: 'flashsale_memory_limit_bytes{job="flashsale", instance="b"}', values: '100x80' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 2m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleJournalWriteFailing", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleMemoryHigh", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 16m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleJournalWriteFailing", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleMemoryHigh", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleArchiveFailing", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleJournalIncomplete", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleArchiveIncomplete", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }

  - name: a full disk, clock skew, few file descriptors and a panic
    interval: 15s
    input_series:
      - { series: 'flashsale_log_short_of_room{job="flashsale", instance="a"}', values: '0x20 1x20' }
      - { series: 'flashsale_disk_available_bytes{job="flashsale", instance="a"}', values: '9x40' }
      - { series: 'flashsale_disk_size_bytes{job="flashsale", instance="a"}', values: '100x40' }
      - { series: 'flashsale_clock_spread_seconds{job="flashsale", instance="a", shard="0"}', values: '3600x40' }
      - { series: 'flashsale_clock_spread_seconds{job="flashsale", instance="b", shard="0"}', values: '0x40' }
      - { series: 'flashsale_log_time_offset_seconds{job="flashsale", instance="a", shard="0"}', values: '-120x40' }
      - { series: 'process_open_fds{job="flashsale", instance="a"}', values: '1000x40' }
      - { series: 'process_max_fds{job="flashsale", instance="a"}', values: '1024x40' }
      - { series: 'flashsale_http_request_panics_total{job="flashsale", instance="a"}', values: '0x20 1x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleLogShortOfRoom", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleDiskFilling", alertstate="firing", job="flashsale", instance="a", severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleClocksApart", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleLogTimeWrong", alertstate="firing", job="flashsale", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleFilesShort", alertstate="firing", job="flashsale", instance="a", severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleFaults", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }

  - name: healing that is blocked or stuck; a short one does not fire
    interval: 1m
    input_series:
      - { series: 'flashsale_healing_blocked_nodes{job="blocked", instance="a"}', values: '0x60 1x10' }
      - { series: 'flashsale_healing{job="stuck", instance="a"}', values: '1x70' }
      - { series: 'flashsale_healing{job="short", instance="a"}', values: '0x50 1x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleCannotHeal", alertstate="firing", job="blocked", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleHealingStuck", alertstate="firing", job="stuck", severity="warning"}', value: 1 }

  - name: a degraded node and a damaged file; a short stall does not fire
    interval: 15s
    input_series:
      - { series: 'flashsale_node_degraded{job="flashsale", instance="a"}', values: '0x20 1x20' }
      - { series: 'flashsale_node_degraded{job="flashsale", instance="b"}', values: '0x27 1 0x10' }
      - { series: 'flashsale_damaged_files_total{job="flashsale", instance="a"}', values: '0x20 1x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleNodeDegraded", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleFileDamaged", alertstate="firing", job="flashsale", instance="a", severity="warning"}', value: 1 }

  - name: a gate that fails open; earlier passes do not fire
    interval: 15s
    input_series:
      - { series: 'flashsale_gate_failed_open_total{job="flashsale", instance="a"}', values: '0x20 1+5x20' }
      - { series: 'flashsale_gate_failed_open_total{job="flashsale", instance="b"}', values: '7x40' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleGateFailingOpen", alertstate="firing", job="flashsale", instance="a", severity="critical"}', value: 1 }

  - name: a shortfall; one that is paid off does not fire
    interval: 15s
    input_series:
      - { series: 'flashsale_stock_active_shortfall_units{job="flashsale", instance="a", product="x"}', values: '0x20 1x20' }
      - { series: 'flashsale_stock_active_shortfall_units{job="flashsale", instance="a", product="y"}', values: '1x20 0x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleStockShortfall", alertstate="firing", job="flashsale", product="x", severity="warning"}', value: 1 }

  - name: replica lag, frequent elections, forged events and a certificate that expires in six days
    interval: 15s
    input_series:
      - { series: 'flashsale_raft_replication_lag_entries{job="flashsale", instance="a", shard="0", node="3"}', values: '0+500x60' }
      - { series: 'flashsale_raft_apply_lag_entries{job="flashsale", instance="c", shard="0"}', values: '0+500x60' }
      - { series: 'flashsale_certificate_expiry_timestamp_seconds{job="flashsale", instance="a", to="clients"}', values: '518400x60' }
      - { series: 'flashsale_certificate_expiry_timestamp_seconds{job="flashsale", instance="a", to="nodes"}', values: '31536000x60' }
      - { series: 'flashsale_raft_term{job="flashsale", instance="a", shard="0"}', values: '1 2 3 4 5 6x55' }
      - { series: 'flashsale_webhooks_total{job="flashsale", instance="a", outcome="refused"}', values: '0+5x60' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleReplicaBehind", alertstate="firing", job="flashsale", shard="0", node="3", severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleApplyBehind", alertstate="firing", job="flashsale", instance="c", shard="0", severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleElections", alertstate="firing", job="flashsale", shard="0", severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleEventsRefused", alertstate="firing", job="flashsale", severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleCertificateExpires", alertstate="firing", job="flashsale", instance="a", to="clients", severity="info"}', value: 1 }

  - name: an overdue commitment and beacon, a late commitment and a nearly full queue, beside healthy groups
    interval: 15s
    input_series:
      - { series: 'flashsale_draw_wait_seconds{job="flashsale", instance="a", group="shoe", step="beacon"}', values: '0+15x40 0x240' }
      - { series: 'flashsale_draw_wait_seconds{job="flashsale", instance="a", group="hat", step="beacon"}', values: '0x19 3 0x260' }
      - { series: 'flashsale_draw_wait_seconds{job="flashsale", instance="a", group="cap", step="commitment"}', values: '0x17 15 30 45 0x260' }
      - { series: 'flashsale_draw_wait_seconds{job="flashsale", instance="a", group="hat", step="commitment"}', values: '0x19 5 0x260' }
      - { series: 'flashsale_draw_late{job="flashsale", instance="a", group="shoe"}', values: '0x280' }
      - { series: 'flashsale_draw_late{job="flashsale", instance="a", group="hat"}', values: '0x4 1x100 stale' }
      - { series: 'flashsale_draw_late{job="flashsale", instance="b", group="hat"}', values: '_x105 1x175' }
      - { series: 'flashsale_queue_fill_ratio{job="flashsale", instance="a", group="ticket"}', values: '0.95x40 0.5x240' }
      - { series: 'flashsale_queue_fill_ratio{job="flashsale", instance="a", group="bag"}', values: '0.8x280' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleCommitmentOverdue", alertstate="firing", job="flashsale", group="cap", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleBeaconOverdue", alertstate="firing", job="flashsale", group="shoe", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleDrawLate", alertstate="firing", job="flashsale", group="hat", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleQueueNearlyFull", alertstate="firing", job="flashsale", group="ticket", severity="warning"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 65m
        exp_samples: []

  - name: hanging and failing backups, beside hourly ones
    interval: 1m
    input_series:
      - { series: 'flashsale_backup_age_seconds{job="hanging", instance="a"}', values: '0+60x20' }
      - { series: 'flashsale_backup_interval_seconds{job="hanging", instance="a"}', values: '60x20' }
      - { series: 'flashsale_backup_age_seconds{job="hourly", instance="a"}', values: '0+60x20' }
      - { series: 'flashsale_backup_interval_seconds{job="hourly", instance="a"}', values: '3600x20' }
      - { series: 'flashsale_backup_failures_total{job="hourly", instance="a"}', values: '0x10 1x10' }
      - { series: 'flashsale_backup_failures_total{job="failing", instance="a"}', values: '0+1x20' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleBackupOverdue", alertstate="firing", job="hanging", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleBackupOverdue", alertstate="firing", job="failing", severity="warning"}', value: 1 }

  - name: differing settings, failing backups, a rejoin and an old CA, beside their harmless forms
    interval: 1m
    input_series:
      - { series: 'flashsale_differing_settings{job="differing", instance="a"}', values: '2x70' }
      - { series: 'process_start_time_seconds{job="differing", instance="a"}', values: '0x70' }
      - { series: 'flashsale_differing_settings{job="rolling", instance="a"}', values: '2x25 0x44' }
      - { series: 'process_start_time_seconds{job="rolling", instance="a"}', values: '0x70' }
      - { series: 'process_start_time_seconds{job="rolling", instance="b"}', values: '0x7 480x7 960x54' }
      - { series: 'flashsale_backup_failing{job="failing", instance="a"}', values: '1x25 0x44' }
      - { series: 'flashsale_backup_failing{job="once", instance="a"}', values: '0x18 1x1 0x49' }
      - { series: 'flashsale_rejoin_timestamp_seconds{job="rejoined", instance="a", node="1"}', values: '0x70' }
      - { series: 'flashsale_rejoin_timestamp_seconds{job="rejoined", instance="a", node="2"}', values: '0x1 120x68' }
      - { series: 'flashsale_ca_expiry_timestamp_seconds{job="old", instance="a", to="nodes"}', values: '432000x25 315360000x44' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleSettingsDiffer", alertstate="firing", job="differing", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleBackupFailing", alertstate="firing", job="failing", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleNodeRejoined", alertstate="firing", job="rejoined", node="2", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="FlashsaleCaExpires", alertstate="firing", job="old", severity="info"}', value: 1 }
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="FlashsaleSettingsDiffer", alertstate="firing", job="differing", severity="warning"}', value: 1 }
