# promtool test rules henge.test.yml
#
# One sample per minute. Each alert is checked under a harmless condition, while it fires, and after it resolves.
# A check without exp_alerts asserts that the alert is not firing.
rule_files: [henge.rules.yml]
evaluation_interval: 1m
tests:
  - name: HengeDown fires once per cluster and ignores a brief outage
    interval: 1m
    input_series:
      - &n1 {series: 'henge_node_info{job="henge", instance="a", cluster="shop", node="n1"}', values: 1x200}
      - &n2 {series: 'henge_node_info{job="henge", instance="b", cluster="shop", node="n2"}', values: 1x200}
      - {series: 'henge_health{job="henge", instance="a", level="down"}', values: 0 1 0 1x3 0x5}
      - {series: 'henge_health{job="henge", instance="b", level="down"}', values: 0 0 0 1x3 0x5}
    alert_rule_test:
      - {alertname: HengeDown, eval_time: 1m}
      - {alertname: HengeDown, eval_time: 3m}
      - alertname: HengeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop has no quorum on 2 node(s), which cannot serve requests"
              runbook_url: file:///usr/share/henge/runbooks/HengeDown.md
      - {alertname: HengeDown, eval_time: 7m}

  - name: HengeSilent fires when the last node is gone
    interval: 1m
    input_series:
      - {series: 'henge_node_info{job="henge", instance="a", cluster="shop", node="n1"}', values: 1 stale _x18 1x5}
      - {series: 'henge_node_info{job="henge", instance="b", cluster="shop", node="n2"}', values: 1x9 stale}
      - {series: 'up{job="henge", instance="a"}', values: 1 0x18 1x5}
    alert_rule_test:
      - {alertname: HengeSilent, eval_time: 9m}
      - {alertname: HengeSilent, eval_time: 11m}
      - alertname: HengeSilent
        eval_time: 19m
        exp_alerts:
          - exp_labels: {severity: critical, job: henge, cluster: shop}
            exp_annotations:
              summary: "Prometheus cannot scrape any node of shop"
              runbook_url: file:///usr/share/henge/runbooks/HengeSilent.md
      - {alertname: HengeSilent, eval_time: 20m}

  - name: HengeSilent fires for a job that was never scraped
    interval: 1m
    input_series:
      - {series: 'up{job="henge", instance="a"}', values: 0x5 1x4}
      - {series: 'up{job="postgres", instance="b"}', values: 0x9}
    alert_rule_test:
      - {alertname: HengeSilent, eval_time: 1m}
      - alertname: HengeSilent
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: henge, cluster: henge}
            exp_annotations:
              summary: "Prometheus cannot scrape any node of henge"
              runbook_url: file:///usr/share/henge/runbooks/HengeSilent.md
      - {alertname: HengeSilent, eval_time: 8m}

  - name: HengeSilent stays when service discovery removes the targets
    interval: 1m
    input_series:
      - {series: 'henge_node_info{job="henge", instance="a", cluster="shop", node="n1"}', values: 1 stale _x18 1x5}
      - {series: 'up{job="henge", instance="a"}', values: 1 0x2 stale _x15 1x5}
    alert_rule_test:
      - {alertname: HengeSilent, eval_time: 2m}
      - alertname: HengeSilent
        eval_time: 19m
        exp_alerts:
          - exp_labels: {severity: critical, job: henge, cluster: shop}
            exp_annotations:
              summary: "Prometheus cannot scrape any node of shop"
              runbook_url: file:///usr/share/henge/runbooks/HengeSilent.md
      - {alertname: HengeSilent, eval_time: 20m}

  - name: HengeDegraded ignores a failover
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_health{job="henge", instance="a", level="degraded"}', values: 0 1 0 1x3 0x5}
    alert_rule_test:
      - {alertname: HengeDegraded, eval_time: 1m}
      - {alertname: HengeDegraded, eval_time: 3m}
      - alertname: HengeDegraded
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop is degraded: some requests are delayed or failing"
              runbook_url: file:///usr/share/henge/runbooks/HengeDegraded.md
      - {alertname: HengeDegraded, eval_time: 7m}

  - name: HengeAtRisk waits for a reboot
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_health{job="henge", instance="a", level="at risk"}', values: 1x8 0 1x14 0x5}
    alert_rule_test:
      - {alertname: HengeAtRisk, eval_time: 8m}
      - {alertname: HengeAtRisk, eval_time: 19m}
      - alertname: HengeAtRisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop is at risk: one more node failure can cause data loss or an outage"
              runbook_url: file:///usr/share/henge/runbooks/HengeAtRisk.md
      - {alertname: HengeAtRisk, eval_time: 25m}

  - name: HengeAtRisk allows time to resync after a long outage
    interval: 1m
    input_series:
      - *n1
      - *n2
      - {series: 'henge_health{job="henge", instance="a", level="at risk"}', values: 1x29 0x5}
      - {series: 'memcached_uptime_seconds{job="henge", instance="b"}', values: 9000 stale _x6 10+60x30}
    alert_rule_test:
      - {alertname: HengeAtRisk, eval_time: 12m}
      - {alertname: HengeAtRisk, eval_time: 20m}
      - alertname: HengeAtRisk
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop is at risk: one more node failure can cause data loss or an outage"
              runbook_url: file:///usr/share/henge/runbooks/HengeAtRisk.md
      - {alertname: HengeAtRisk, eval_time: 30m}

  - name: HengeNodeMissing ignores nodes that have left or are expected back
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_members{job="henge", instance="a", liveness="down", lifecycle="left"}', values: 1x50}
      - {series: 'henge_members{job="henge", instance="a", liveness="down", lifecycle="up"}', values: 1x39 0x10}
      - {series: 'henge_members_stopped{job="henge", instance="a"}', values: 1x19 0x30}
    alert_rule_test:
      - {alertname: HengeNodeMissing, eval_time: 19m}
      - {alertname: HengeNodeMissing, eval_time: 29m}
      - alertname: HengeNodeMissing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop has 1 node(s) down"
              runbook_url: file:///usr/share/henge/runbooks/HengeNodeMissing.md
      - {alertname: HengeNodeMissing, eval_time: 40m}

  - name: HengeShortOfCopies waits for re-replication
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_slices{job="henge", instance="a", state="short"}', values: 900x8 0 5x19 0x5}
    alert_rule_test:
      - {alertname: HengeShortOfCopies, eval_time: 8m}
      - {alertname: HengeShortOfCopies, eval_time: 24m}
      - alertname: HengeShortOfCopies
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop has 5 under-replicated slices"
              runbook_url: file:///usr/share/henge/runbooks/HengeShortOfCopies.md
      - {alertname: HengeShortOfCopies, eval_time: 30m}

  - name: HengeShortOfCopies does not mistake a crash loop for a rolling restart
    interval: 1m
    input_series:
      - *n1
      - *n2
      - {series: 'henge_slices{job="henge", instance="a", state="short"}', values: 900x24 0x5}
      - series: 'memcached_uptime_seconds{job="henge", instance="b"}'
        values: 70 10 70 10 70 10 70 10 70 10 70 10 70 10 70 10 70 10 70 10 70 10 70 10 70 10
    alert_rule_test:
      - {alertname: HengeShortOfCopies, eval_time: 14m}
      - alertname: HengeShortOfCopies
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop has 900 under-replicated slices"
              runbook_url: file:///usr/share/henge/runbooks/HengeShortOfCopies.md
      - {alertname: HengeShortOfCopies, eval_time: 25m}

  - name: HengeShortOfCopies waits for a node that is expected back
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_slices{job="henge", instance="a", state="short"}', values: 900x39 0x5}
      - {series: 'henge_members_stopped{job="henge", instance="a"}', values: 1x19 0x25}
    alert_rule_test:
      - {alertname: HengeShortOfCopies, eval_time: 19m}
      - {alertname: HengeShortOfCopies, eval_time: 34m}
      - alertname: HengeShortOfCopies
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "shop has 900 under-replicated slices"
              runbook_url: file:///usr/share/henge/runbooks/HengeShortOfCopies.md
      - {alertname: HengeShortOfCopies, eval_time: 40m}

  - name: HengeTaskStalled ignores a slow drain
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_task_progress_ratio{job="henge", instance="a"}', values: 0+0.03x19 0.62x9 1x5}
      - {series: 'henge_task_stalled{job="henge", instance="a"}', values: 0x9 1 0x8 1x9 0x5}
    alert_rule_test:
      - {alertname: HengeTaskStalled, eval_time: 10m}
      - {alertname: HengeTaskStalled, eval_time: 24m}
      - alertname: HengeTaskStalled
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "the drain of n1 in shop is stalled at 62%"
              runbook_url: file:///usr/share/henge/runbooks/HengeTaskStalled.md
      - {alertname: HengeTaskStalled, eval_time: 30m}

  - name: HengeSlow requires high latency and a minimum request rate
    interval: 1m
    input_series:
      - *n1
      - *n2
      - series: 'henge_request_duration_seconds_bucket{job="henge", instance="a", le="0.05"}'
        values: 0+600x20 12000x19 12600+600x20
      - {series: 'henge_request_duration_seconds_bucket{job="henge", instance="a", le="0.1"}', values: 0+600x60}
      - {series: 'henge_request_duration_seconds_bucket{job="henge", instance="a", le="+Inf"}', values: 0+600x60}
      - {series: 'henge_request_duration_seconds_count{job="henge", instance="a"}', values: 0+600x60}
      - {series: 'henge_request_duration_seconds_bucket{job="henge", instance="b", le="0.05"}', values: 0x60}
      - {series: 'henge_request_duration_seconds_bucket{job="henge", instance="b", le="0.1"}', values: 0+6x60}
      - {series: 'henge_request_duration_seconds_bucket{job="henge", instance="b", le="+Inf"}', values: 0+6x60}
      - {series: 'henge_request_duration_seconds_count{job="henge", instance="b"}', values: 0+6x60}
    alert_rule_test:
      - {alertname: HengeSlow, eval_time: 20m}
      - {alertname: HengeSlow, eval_time: 30m}
      - alertname: HengeSlow
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "p99 latency on n1 in shop is 99.5ms"
              runbook_url: file:///usr/share/henge/runbooks/HengeSlow.md
      - {alertname: HengeSlow, eval_time: 46m}

  - name: HengeEvictsYoungItems ignores evictions of old items
    interval: 1m
    input_series:
      - *n1
      - series: 'henge_evicted_age_seconds_bucket{job="henge", instance="a", le="300"}'
        values: 0x29 0+450x29 13500x20
      - {series: 'henge_evicted_age_seconds_count{job="henge", instance="a"}', values: 0+600x80}
    alert_rule_test:
      - {alertname: HengeEvictsYoungItems, eval_time: 30m}
      - {alertname: HengeEvictsYoungItems, eval_time: 45m}
      - alertname: HengeEvictsYoungItems
        eval_time: 58m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "75% of the items evicted by n1 in shop are less than 5 minutes old"
              runbook_url: file:///usr/share/henge/runbooks/HengeEvictsYoungItems.md
      - {alertname: HengeEvictsYoungItems, eval_time: 70m}

  - name: HengeMemoryNearLimit fires at 95 %, not at 85 %
    interval: 1m
    input_series:
      - *n1
      - {series: 'process_resident_memory_bytes{job="henge", instance="a"}', values: 850x9 950x9 600x5}
      - {series: 'henge_memory_allowed_bytes{job="henge", instance="a"}', values: 1000x25}
    alert_rule_test:
      - {alertname: HengeMemoryNearLimit, eval_time: 9m}
      - {alertname: HengeMemoryNearLimit, eval_time: 14m}
      - alertname: HengeMemoryNearLimit
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "n1 in shop is using 95% of its host or cgroup memory limit"
              runbook_url: file:///usr/share/henge/runbooks/HengeMemoryNearLimit.md
      - {alertname: HengeMemoryNearLimit, eval_time: 20m}

  - name: HengeClockOff fires for 30 s behind, not for 1 s ahead
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_clock_seconds{job="henge", instance="a"}', values: 1+60x19 1170+60x19 2400+60x5}
    alert_rule_test:
      - {alertname: HengeClockOff, eval_time: 19m}
      - {alertname: HengeClockOff, eval_time: 29m}
      - alertname: HengeClockOff
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "the clock of n1 in shop differs from the Prometheus clock by 30s"
              runbook_url: file:///usr/share/henge/runbooks/HengeClockOff.md
      - {alertname: HengeClockOff, eval_time: 40m}

  - name: HengeSealingRefused ignores a single port scan
    interval: 1m
    input_series:
      - *n1
      - series: 'henge_sealing_refused_total{job="henge", instance="a", cause="unknown-key"}'
        values: 0 500x18 500+60x19 1700x10
    alert_rule_test:
      - {alertname: HengeSealingRefused, eval_time: 5m}
      - {alertname: HengeSealingRefused, eval_time: 12m}
      - {alertname: HengeSealingRefused, eval_time: 29m}
      - alertname: HengeSealingRefused
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a, cause: unknown-key}
            exp_annotations:
              summary: "n1 in shop is rejecting traffic on its cluster port: unknown-key"
              runbook_url: file:///usr/share/henge/runbooks/HengeSealingRefused.md
      - {alertname: HengeSealingRefused, eval_time: 46m}

  - name: HengeSettingsDiffer compares within a cluster only
    interval: 1m
    input_series:
      - *n1
      - *n2
      - &other {series: 'henge_node_info{job="henge", instance="z", cluster="blog", node="n1"}', values: 1x200}
      - {series: 'henge_settings_info{job="henge", instance="a", hash="aa"}', values: 1x50}
      - {series: 'henge_settings_info{job="henge", instance="b", hash="aa"}', values: 1x19 stale _x19 1x10}
      - {series: 'henge_settings_info{job="henge", instance="b", hash="bb"}', values: _x20 1x19 stale}
      - {series: 'henge_settings_info{job="henge", instance="z", hash="cc"}', values: 1x50}
    alert_rule_test:
      - {alertname: HengeSettingsDiffer, eval_time: 19m}
      - {alertname: HengeSettingsDiffer, eval_time: 34m}
      - alertname: HengeSettingsDiffer
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "nodes of shop differ in settings that should match"
              runbook_url: file:///usr/share/henge/runbooks/HengeSettingsDiffer.md
      - {alertname: HengeSettingsDiffer, eval_time: 40m}

  - name: HengeDiskFailed fires until the node is restarted
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_disk_failed{job="henge", instance="a"}', values: 0x4 1x4 0x5}
    alert_rule_test:
      - {alertname: HengeDiskFailed, eval_time: 4m}
      - alertname: HengeDiskFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "n1 in shop cannot write the cluster log to disk"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskFailed.md
      - {alertname: HengeDiskFailed, eval_time: 10m}

  - name: HengeStandsStill ignores a few pauses
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_stalls_total{job="henge", instance="a"}', values: 0 2x8 4x9 4+2x19 44x15}
    alert_rule_test:
      - {alertname: HengeStandsStill, eval_time: 19m}
      - {alertname: HengeStandsStill, eval_time: 30m}
      - alertname: HengeStandsStill
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "the process of n1 in shop is pausing repeatedly"
              runbook_url: file:///usr/share/henge/runbooks/HengeStandsStill.md
      - {alertname: HengeStandsStill, eval_time: 50m}

  - name: HengeCertificateExpires fires two weeks ahead
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_tls_certificate_expiry_seconds{job="henge", instance="a"}', values: 1210200x39 9000000x5}
    alert_rule_test:
      - {alertname: HengeCertificateExpires, eval_time: 10m}
      - alertname: HengeCertificateExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, node: n1, instance: a}
            exp_annotations:
              summary: "the TLS certificate of n1 in shop expires in 13d 23h 40m 0s"
              runbook_url: file:///usr/share/henge/runbooks/HengeCertificateExpires.md
      - {alertname: HengeCertificateExpires, eval_time: 40m}

  - name: HengeGatewayErrors fires for reported failures, and for a scraped gateway that is cut off
    interval: 1m
    input_series:
      - *n1
      - &g1 {series: 'henge_gateway_info{job="henge", instance="g", cluster="shop", gateway="web1"}', values: 1x200}
      - series: 'henge_gateway_request_duration_seconds_count{job="henge", instance="a", operation="write"}'
        values: 0+6000x100
      - series: 'henge_gateway_request_errors_total{job="henge", instance="a", operation="write"}'
        values: 0+6x19 120+2000x19 38120x60
      - {series: 'henge_gateway_state{job="henge", instance="g", state="cut_off"}', values: 0x59 1x19 0x20}
    alert_rule_test:
      - {alertname: HengeGatewayErrors, eval_time: 19m}
      - alertname: HengeGatewayErrors
        eval_time: 35m
        exp_alerts: &gateway-errors
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "requests through gateways of shop are failing"
              runbook_url: file:///usr/share/henge/runbooks/HengeGatewayErrors.md
      - {alertname: HengeGatewayErrors, eval_time: 55m}
      - {alertname: HengeGatewayErrors, eval_time: 75m, exp_alerts: *gateway-errors}
      - {alertname: HengeGatewayErrors, eval_time: 85m}

  - name: HengeFalseMisses fires while they rise, but not for one burst
    interval: 1m
    input_series:
      - *n1
      - series: 'henge_false_misses_total{job="henge", instance="a", reason="timeout"}'
        values: 0x4 500x24 600+100x29 3500x40
    alert_rule_test:
      - {alertname: HengeFalseMisses, eval_time: 16m}
      - alertname: HengeFalseMisses
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1, reason: timeout}
            exp_annotations:
              summary: "reads miss on n1 in shop although their items may exist: timeout"
              runbook_url: file:///usr/share/henge/runbooks/HengeFalseMisses.md
      - {alertname: HengeFalseMisses, eval_time: 70m}

  - name: HengeDeletesDropped fires for a single delete
    interval: 1m
    input_series:
      - *g1
      - {series: 'henge_dropped_deletes_total{job="henge", instance="g"}', values: 0x9 1x40}
    alert_rule_test:
      - {alertname: HengeDeletesDropped, eval_time: 9m}
      - alertname: HengeDeletesDropped
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: g, gateway: web1}
            exp_annotations:
              summary: "web1 in shop has dropped failed deletes"
              runbook_url: file:///usr/share/henge/runbooks/HengeDeletesDropped.md
      - {alertname: HengeDeletesDropped, eval_time: 30m}

  - name: HengeClientsRefused fires for a node and for a gateway, but not for memcached
    interval: 1m
    input_series:
      - *n1
      - *g1
      - {series: 'memcached_connections_rejected_total{job="henge", instance="a"}', values: 0x9 50x40}
      - {series: 'henge_accept_pauses_total{job="henge", instance="g"}', values: 0x9 1x40}
      - {series: 'memcached_connections_rejected_total{job="memcached", instance="m"}', values: 0+1x50}
    alert_rule_test:
      - {alertname: HengeClientsRefused, eval_time: 9m}
      - alertname: HengeClientsRefused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "n1 in shop refuses client connections"
              runbook_url: file:///usr/share/henge/runbooks/HengeClientsRefused.md
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: g, gateway: web1}
            exp_annotations:
              summary: "web1 in shop refuses client connections"
              runbook_url: file:///usr/share/henge/runbooks/HengeClientsRefused.md
      - {alertname: HengeClientsRefused, eval_time: 20m}

  - name: HengeApplicationUnhealthy fires once per application and cause, but not for one mistyped password
    interval: 1m
    input_series:
      - *n1
      - *n2
      - {series: 'henge_tenant_unhealthy{job="henge", instance="a", tenant="api", cause="refused_logins"}', values: 0 1 0x30}
      - {series: 'henge_tenant_unhealthy{job="henge", instance="a", tenant="blog", cause="lost_host"}', values: 0x9 1x9 0x10}
      - {series: 'henge_tenant_unhealthy{job="henge", instance="b", tenant="blog", cause="lost_host"}', values: 0x9 1x9 0x10}
    alert_rule_test:
      - {alertname: HengeApplicationUnhealthy, eval_time: 4m}
      - alertname: HengeApplicationUnhealthy
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, tenant: blog, cause: lost_host}
            exp_annotations:
              summary: "the application blog in shop is unhealthy: lost_host"
              runbook_url: file:///usr/share/henge/runbooks/HengeApplicationUnhealthy.md
      - {alertname: HengeApplicationUnhealthy, eval_time: 22m}

  - name: HengeOpenMissesOverflow fires for a node and for a gateway, but not for one burst
    interval: 1m
    input_series:
      - *n1
      - *g1
      - series: 'henge_cache_aside_open_misses_dropped_total{job="henge", instance="a"}'
        values: 0x4 500x24 600+100x29 3500x40
      - series: 'henge_cache_aside_open_misses_dropped_total{job="henge", instance="g"}'
        values: 0x29 100+100x29 3000x40
    alert_rule_test:
      - {alertname: HengeOpenMissesOverflow, eval_time: 21m}
      - alertname: HengeOpenMissesOverflow
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "the table of open cache-aside misses overflows on n1 in shop"
              runbook_url: file:///usr/share/henge/runbooks/HengeOpenMissesOverflow.md
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: g, gateway: web1}
            exp_annotations:
              summary: "the table of open cache-aside misses overflows on web1 in shop"
              runbook_url: file:///usr/share/henge/runbooks/HengeOpenMissesOverflow.md
      - {alertname: HengeOpenMissesOverflow, eval_time: 70m}

  - name: HengeDiskTierErrors for failing writes and for failing reads, but not for one error
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_disk_write_errors_total{job="henge", instance="a"}', values: 0 1x18 1+60x19 1141x50}
      - {series: 'henge_disk_read_errors_total{job="henge", instance="a"}', values: 0x49 0+5x19 95x20}
    alert_rule_test:
      - {alertname: HengeDiskTierErrors, eval_time: 12m}
      - alertname: HengeDiskTierErrors
        eval_time: 38m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "the disk tier of n1 in shop keeps getting I/O errors"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierErrors.md
      - alertname: HengeDiskTierErrors
        eval_time: 68m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "the disk tier of n1 in shop keeps getting I/O errors"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierErrors.md
      - {alertname: HengeDiskTierErrors, eval_time: 80m}

  - name: HengeDiskTierStalled for stalled writes and for late reads, but not for one stall
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_disk_state{job="henge", instance="a", state="stalled"}', values: 0x5 1 0x12 1x14 0x45}
      - {series: 'henge_lookup_timeouts_total{job="henge", instance="a"}', values: 0x49 0+600x14 8400x15}
    alert_rule_test:
      - {alertname: HengeDiskTierStalled, eval_time: 11m}
      - alertname: HengeDiskTierStalled
        eval_time: 33m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "the disk tier of n1 in shop stalls, or its reads time out"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierStalled.md
      - alertname: HengeDiskTierStalled
        eval_time: 63m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "the disk tier of n1 in shop stalls, or its reads time out"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierStalled.md
      - {alertname: HengeDiskTierStalled, eval_time: 75m}

  - name: HengeNodeSick for a lasting fault, but not for a short one
    interval: 1m
    input_series:
      - *n1
      - series: 'henge_member_impaired{job="henge", instance="a", member="n3", state="quarantined", cause="pauses"}'
        values: 1 stale _x8 1x10 stale
    alert_rule_test:
      - {alertname: HengeNodeSick, eval_time: 6m}
      - alertname: HengeNodeSick
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, member: n3, cause: pauses}
            exp_annotations:
              summary: "n3 in shop or a link to it is sick: pauses"
              runbook_url: file:///usr/share/henge/runbooks/HengeNodeSick.md
      - {alertname: HengeNodeSick, eval_time: 25m}

  - name: HengeDiskTierUnreadable for a single record
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_disk_unreadable_items_total{job="henge", instance="a"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: HengeDiskTierUnreadable, eval_time: 9m}
      - alertname: HengeDiskTierUnreadable
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "n1 in shop has found unreadable records in its disk tier"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierUnreadable.md
      - {alertname: HengeDiskTierUnreadable, eval_time: 30m}

  - name: HengeDiskTierThrottles for lasting throttling and refusals, but not for a burst or large items
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_disk_throttled_requests_total{job="henge", instance="a"}', values: 0 9000x18 9000+600x24 23400x55}
      - {series: 'henge_disk_held_entries_total{job="henge", instance="a"}', values: 0x100}
      - {series: 'henge_disk_refused_items_total{job="henge", instance="a", reason="size"}', values: 0+600x100}
      - {series: 'henge_disk_refused_items_total{job="henge", instance="a", reason="budget"}', values: 0x59 0+600x24 14400x15}
    alert_rule_test:
      - {alertname: HengeDiskTierThrottles, eval_time: 18m}
      - alertname: HengeDiskTierThrottles
        eval_time: 43m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "clients write more than the disk tier of n1 in shop can take"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierThrottles.md
      - alertname: HengeDiskTierThrottles
        eval_time: 83m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "clients write more than the disk tier of n1 in shop can take"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierThrottles.md
      - {alertname: HengeDiskTierThrottles, eval_time: 95m}

  - name: traffic through a gateway counts once although the gateway is scraped too
    interval: 1m
    input_series:
      - *n1
      - *g1
      - {series: 'memcached_commands_total{job="henge", instance="a", command="get", status="hit"}', values: 0+60x40}
      - {series: 'memcached_commands_total{job="henge", instance="g", command="get", status="miss"}', values: 0+180x40}
      - series: 'henge_gateway_requests_total{job="henge", instance="a", operation="read", status="miss"}'
        values: 0+180x40
      - series: 'henge_request_duration_seconds_count{job="henge", instance="a", operation="read", place="local"}'
        values: 0+60x40
      - series: 'henge_request_duration_seconds_count{job="henge", instance="g", operation="read", place="forwarded"}'
        values: 0+180x40
      - series: 'henge_gateway_request_duration_seconds_count{job="henge", instance="a", operation="read"}'
        values: 0+180x40
      - {series: 'henge_tls_certificate_expiry_seconds{job="henge", instance="g"}', values: 100000x40}
      - {series: 'henge_members_differing{job="henge", instance="a"}', values: 1x40}
    promql_expr_test:
      - {expr: 'sum(henge:hit_ratio:rate30m)', eval_time: 40m, exp_samples: [{labels: '{}', value: 0.25}]}
      - {expr: 'sum(henge:requests:rate5m)', eval_time: 40m, exp_samples: [{labels: '{}', value: 4}]}
      - expr: 'count by (alertname, node) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HengeCertificateExpires", node="web1"}', value: 1}
          - {labels: '{alertname="HengeSettingsDiffer"}', value: 1}

  # Worst case: reboots outlast the re-replication delay, a setting changes, and a node is down at every scrape.
  - name: a rolling restart of 24 minutes fires nothing
    interval: 1m
    input_series:
      - *n1
      - {series: 'henge_health{job="henge", instance="a", level="at risk"}', values: 0 1x23 0x35}
      - {series: 'henge_health{job="henge", instance="a", level="degraded"}', values: 0 1 0x2 1 0x54}
      - {series: 'henge_members{job="henge", instance="a", liveness="down", lifecycle="up"}', values: 0 1x23 0x35}
      - {series: 'henge_members_stopped{job="henge", instance="a"}', values: 0x60}
      - {series: 'henge_slices{job="henge", instance="a", state="short"}', values: 0 4000x23 0x35}
      - {series: 'henge_sealing_refused_total{job="henge", instance="a", cause="outdated"}', values: 0+60x24 1440x35}
      - {series: 'henge_settings_info{job="henge", instance="a", hash="aa"}', values: 1x24 stale}
      - {series: 'henge_settings_info{job="henge", instance="a", hash="bb"}', values: _x25 1x35}
      - {series: 'henge_settings_info{job="henge", instance="b", hash="bb"}', values: _x4 1x56}
      - {series: 'henge_node_info{job="henge", instance="b", cluster="shop", node="n2"}', values: 1x1 stale _ 1x60}
      - {series: 'memcached_uptime_seconds{job="henge", instance="b"}', values: 9000+60x1 stale _ 10+60x60}
      - {series: 'henge_node_info{job="henge", instance="c", cluster="shop", node="n3"}', values: 1x5 stale _ 1x60}
      - {series: 'memcached_uptime_seconds{job="henge", instance="c"}', values: 9000+60x5 stale _ 10+60x60}
      - {series: 'henge_node_info{job="henge", instance="d", cluster="shop", node="n4"}', values: 1x9 stale _ 1x60}
      - {series: 'memcached_uptime_seconds{job="henge", instance="d"}', values: 9000+60x9 stale _ 10+60x60}
      - {series: 'henge_node_info{job="henge", instance="e", cluster="shop", node="n5"}', values: 1x13 stale _ 1x60}
      - {series: 'memcached_uptime_seconds{job="henge", instance="e"}', values: 9000+60x13 stale _ 10+60x60}
      - {series: 'henge_node_info{job="henge", instance="f", cluster="shop", node="n6"}', values: 1x17 stale _ 1x60}
      - {series: 'memcached_uptime_seconds{job="henge", instance="f"}', values: 9000+60x17 stale _ 10+60x60}
      - {series: 'henge_node_info{job="henge", instance="g", cluster="shop", node="n7"}', values: 1x21 stale _ 1x60}
      - {series: 'memcached_uptime_seconds{job="henge", instance="g"}', values: 9000+60x21 stale _ 10+60x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}
