# Recording and alerting rules for Henge. README.md explains the setup; *.test.yml contain the tests.
#
# A cluster-level alert fires once, however many nodes report the condition. Cluster and node names come from a join
# with henge_node_info, which also excludes memcached_* and process_* series from other programs.
# On Kubernetes, releases in different namespaces can have the same job and cluster names. Elsewhere that label is empty.
# Traffic through gateways comes from the nodes' henge_gateway_* series, so it counts once even if gateways are scraped.
# All rules are in one group, so that alerts use values recorded in the same evaluation.
groups:
  - name: henge
    rules:
      # The number of nodes that report each health level. The nodes compute health; the rules do not recompute it.
      - record: henge:health:nodes
        expr: |
          sum by (job, namespace, cluster, level) (
            henge_health * on (job, instance) group_left (namespace, cluster) henge_node_info)
      # Keyed by node name, because a restarted pod gets a new address.
      - record: henge:uptime_seconds
        expr: |
          min by (job, namespace, cluster, node) (
            memcached_uptime_seconds * on (job, instance) group_left (namespace, cluster, node) henge_node_info)
      # Present during a rolling restart. In a large cluster, a rolling restart outlasts every alert's "for" period, and
      # some node is down at every scrape. A node that has restarted twice in 20 minutes is in a crash loop: the kubelet
      # waits up to five minutes before each start of a container that ran for less than ten.
      # last_over_time covers the node's downtime, which would otherwise count against the windows.
      - record: henge:restarting
        expr: |
          group by (job, namespace, cluster) (
            resets(last_over_time(henge:uptime_seconds[30m])[5m:]) == 1
            unless resets(last_over_time(henge:uptime_seconds[30m])[20m:]) > 1)
      # Nodes and scraped gateways. A gateway's name is its label "node".
      - record: henge:process_info
        expr: henge_node_info or label_replace(henge_gateway_info, "node", "$1", "gateway", "(.*)")
      # These two cover a node's own clients and those of the gateways that report to it.
      - record: henge:requests:rate5m
        expr: |
          sum by (job, instance) (
            rate(henge_request_duration_seconds_count[5m]) or rate(henge_gateway_request_duration_seconds_count[5m]))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info
      - record: henge:request_duration_seconds:p99
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(henge_request_duration_seconds_bucket[5m]) or rate(henge_gateway_request_duration_seconds_bucket[5m])))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info
      - record: henge:gets:rate30m
        expr: |
          sum by (job, namespace, cluster, status) (
            (rate(memcached_commands_total{command="get"}[30m])
              or rate(henge_gateway_requests_total{operation="read"}[30m]))
            * on (job, instance) group_left (namespace, cluster) henge_node_info)
      # Below one get per second, the ratio is mostly noise.
      - record: henge:hit_ratio:rate30m
        expr: |
          sum by (job, namespace, cluster) (henge:gets:rate30m{status="hit"})
          / (sum by (job, namespace, cluster) (henge:gets:rate30m) > 1)

      - alert: HengeDown
        expr: sum by (job, namespace, cluster) (henge:health:nodes{level="down"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} has no quorum on {{ $value }} node(s), which cannot serve requests"
          runbook_url: file:///usr/share/henge/runbooks/HengeDown.md

      # If all nodes are down, no node is left to report it, and service discovery may have no target.
      # A job that was never scraped is known only by its name.
      - alert: HengeSilent
        expr: |
          group by (job, namespace, cluster) (last_over_time(henge_node_info[1d]))
          unless on (job, namespace, cluster) henge_node_info
          or label_replace(
            max by (job, namespace) (up{job=~".*henge.*"}) == 0
            unless on (job, namespace) last_over_time(henge_node_info[1d]),
            "cluster", "$1", "job", "(.*)")
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any node of {{ $labels.cluster }}"
          runbook_url: file:///usr/share/henge/runbooks/HengeSilent.md

      - alert: HengeDegraded
        expr: sum by (job, namespace, cluster) (henge:health:nodes{level="degraded"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} is degraded: some requests are delayed or failing"
          runbook_url: file:///usr/share/henge/runbooks/HengeDegraded.md

      - alert: HengeAtRisk
        expr: |
          sum by (job, namespace, cluster) (henge:health:nodes{level="at risk"}) > 0
          unless on (job, namespace, cluster) henge:restarting
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }} is at risk: one more node failure can cause data loss or an outage"
          runbook_url: file:///usr/share/henge/runbooks/HengeAtRisk.md

      # Uses the minimum, because an isolated node reports all other nodes as down.
      - alert: HengeNodeMissing
        expr: |
          min by (job, namespace, cluster) (
            (sum by (job, instance) (henge_members{liveness="down", lifecycle!="left"})
              - on (job, instance) henge_members_stopped)
            * on (job, instance) group_left (namespace, cluster) henge_node_info > 0)
          unless on (job, namespace, cluster) henge:restarting
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }} has {{ $value }} node(s) down"
          runbook_url: file:///usr/share/henge/runbooks/HengeNodeMissing.md

      # Suppressed while a deliberately stopped node is within the re-replication delay (cluster.fill-delay).
      - alert: HengeShortOfCopies
        expr: |
          max by (job, namespace, cluster) (
            (henge_slices{state="short"} unless on (job, instance) henge_members_stopped > 0)
            * on (job, instance) group_left (namespace, cluster) henge_node_info) > 0
          unless on (job, namespace, cluster) henge:restarting
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }} has {{ $value }} under-replicated slices"
          runbook_url: file:///usr/share/henge/runbooks/HengeShortOfCopies.md

      - alert: HengeTaskStalled
        expr: |
          (henge_task_progress_ratio and henge_task_stalled == 1)
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            the drain of {{ $labels.node }} in {{ $labels.cluster }} is stalled at {{ $value | humanizePercentage }}
          runbook_url: file:///usr/share/henge/runbooks/HengeTaskStalled.md

      - alert: HengeSlow
        expr: henge:request_duration_seconds:p99 > 0.05 and henge:requests:rate5m > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 latency on {{ $labels.node }} in {{ $labels.cluster }} is {{ $value | humanizeDuration }}"
          runbook_url: file:///usr/share/henge/runbooks/HengeSlow.md

      # A gateway that reaches no node cannot report to one, so only its own metrics show that.
      - alert: HengeGatewayErrors
        expr: |
          group by (job, namespace, cluster) (
            sum by (job, namespace, cluster) (
              rate(henge_gateway_request_errors_total[5m])
              * on (job, instance) group_left (namespace, cluster) henge_node_info)
            / sum by (job, namespace, cluster) (
              rate(henge_gateway_request_duration_seconds_count[5m])
              * on (job, instance) group_left (namespace, cluster) henge_node_info) > 0.01
            or henge_gateway_state{state="cut_off"}
            * on (job, instance) group_left (namespace, cluster) henge_gateway_info == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "requests through gateways of {{ $labels.cluster }} are failing"
          runbook_url: file:///usr/share/henge/runbooks/HengeGatewayErrors.md

      - alert: HengeFalseMisses
        expr: |
          rate(henge_false_misses_total[5m])
          * on (job, instance) group_left (namespace, cluster, node, gateway) (henge_node_info or henge_gateway_info) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            reads miss on {{ $labels.node }}{{ $labels.gateway }} in {{ $labels.cluster }} although their items may
            exist: {{ $labels.reason }}
          runbook_url: file:///usr/share/henge/runbooks/HengeFalseMisses.md

      - alert: HengeDeletesDropped
        expr: |
          increase(henge_dropped_deletes_total[15m])
          * on (job, instance) group_left (namespace, cluster, node, gateway) (henge_node_info or henge_gateway_info) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }}{{ $labels.gateway }} in {{ $labels.cluster }} has dropped failed deletes"
          runbook_url: file:///usr/share/henge/runbooks/HengeDeletesDropped.md

      - alert: HengeClientsRefused
        expr: |
          (
            rate(memcached_connections_rejected_total[5m]) > 0 or rate(henge_accept_pauses_total[5m]) > 0
            or rate(henge_gateway_links_refused_total[5m]) > 0 or rate(henge_stalled_clients_total[5m]) > 0
          ) * on (job, instance) group_left (namespace, cluster, node, gateway) (henge_node_info or henge_gateway_info)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }}{{ $labels.gateway }} in {{ $labels.cluster }} refuses client connections"
          runbook_url: file:///usr/share/henge/runbooks/HengeClientsRefused.md

      # Every node reports the whole cluster. The range bridges the pauses of a client that retries seldom.
      - alert: HengeApplicationUnhealthy
        expr: |
          max by (job, namespace, cluster, tenant, cause) (
            max_over_time(henge_tenant_unhealthy[1m])
            * on (job, instance) group_left (namespace, cluster) henge_node_info) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "the application {{ $labels.tenant }} in {{ $labels.cluster }} is unhealthy: {{ $labels.cause }}"
          runbook_url: file:///usr/share/henge/runbooks/HengeApplicationUnhealthy.md

      - alert: HengeOpenMissesOverflow
        expr: |
          rate(henge_cache_aside_open_misses_dropped_total[5m])
          * on (job, instance) group_left (namespace, cluster, node, gateway) (henge_node_info or henge_gateway_info) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            the table of open cache-aside misses overflows on {{ $labels.node }}{{ $labels.gateway }} in
            {{ $labels.cluster }}
          runbook_url: file:///usr/share/henge/runbooks/HengeOpenMissesOverflow.md

      - alert: HengeHitRatioFell
        expr: henge:hit_ratio:rate30m < henge:hit_ratio:rate30m offset 1w - 0.1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            the hit ratio of {{ $labels.cluster }} is {{ $value | humanizePercentage }}, more than 10 points lower than
            a week ago
          runbook_url: file:///usr/share/henge/runbooks/HengeHitRatioFell.md

      # Evictions alone are normal in a full cache. Prometheus 3 formats the bucket bound as 300.0.
      - alert: HengeEvictsYoungItems
        expr: |
          (sum by (job, instance) (rate(henge_evicted_age_seconds_bucket{le=~"300(.0)?"}[10m]))
            / (sum by (job, instance) (rate(henge_evicted_age_seconds_count[10m])) > 1))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the items evicted by {{ $labels.node }} in {{ $labels.cluster }} are
            less than 5 minutes old
          runbook_url: file:///usr/share/henge/runbooks/HengeEvictsYoungItems.md

      # Compares with the limit at which the kernel kills the process, not with store.memory, which is meant to fill up.
      - alert: HengeMemoryNearLimit
        expr: |
          process_resident_memory_bytes / henge_memory_allowed_bytes
          * on (job, instance) group_left (namespace, cluster, node) henge:process_info > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.node }} in {{ $labels.cluster }} is using {{ $value | humanizePercentage }} of its host or cgroup
            memory limit
          runbook_url: file:///usr/share/henge/runbooks/HengeMemoryNearLimit.md

      # The threshold is the 1 s that 'henge doctor' allows, plus 1 s for the scrape.
      - alert: HengeClockOff
        expr: |
          abs(henge_clock_seconds - timestamp(henge_clock_seconds))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            the clock of {{ $labels.node }} in {{ $labels.cluster }} differs from the Prometheus clock by
            {{ $value | humanizeDuration }}
          runbook_url: file:///usr/share/henge/runbooks/HengeClockOff.md

      # Outdated packets were addressed to the node's previous process. Every restart causes some.
      - alert: HengeSealingRefused
        expr: |
          sum by (job, instance, cause) (rate(henge_sealing_refused_total{cause!="outdated"}[5m]))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.node }} in {{ $labels.cluster }} is rejecting traffic on its cluster port: {{ $labels.cause }}
          runbook_url: file:///usr/share/henge/runbooks/HengeSealingRefused.md

      - alert: HengeSettingsDiffer
        expr: |
          (count by (job, namespace, cluster) (group by (job, namespace, cluster, hash) (
              henge_settings_info * on (job, instance) group_left (namespace, cluster) henge_node_info)) > 1
            or max by (job, namespace, cluster) (
              henge_members_differing * on (job, instance) group_left (namespace, cluster) henge_node_info) > 0)
          unless on (job, namespace, cluster) henge:restarting
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "nodes of {{ $labels.cluster }} differ in settings that should match"
          runbook_url: file:///usr/share/henge/runbooks/HengeSettingsDiffer.md

      - alert: HengeDiskFailed
        expr: henge_disk_failed * on (job, instance) group_left (namespace, cluster, node) henge_node_info == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} in {{ $labels.cluster }} cannot write the cluster log to disk"
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskFailed.md

      - alert: HengeDiskTierErrors
        expr: |
          (rate(henge_disk_write_errors_total[5m]) + rate(henge_disk_read_errors_total[5m]))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the disk tier of {{ $labels.node }} in {{ $labels.cluster }} keeps getting I/O errors"
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierErrors.md

      # A disk that stalls now and then is stalled at only some of the scrapes.
      - alert: HengeDiskTierStalled
        expr: |
          group by (job, instance) (
            avg_over_time(henge_disk_state{state="stalled"}[5m]) > 0.25 or rate(henge_lookup_timeouts_total[5m]) > 1)
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the disk tier of {{ $labels.node }} in {{ $labels.cluster }} stalls, or its reads time out"
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierStalled.md

      - alert: HengeDiskTierUnreadable
        expr: |
          increase(henge_disk_unreadable_items_total[15m])
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} in {{ $labels.cluster }} has found unreadable records in its disk tier"
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierUnreadable.md

      # Bursts are meant to be throttled. Items that are too large for the disk say nothing about its speed.
      - alert: HengeDiskTierThrottles
        expr: |
          (rate(henge_disk_throttled_requests_total[5m]) + rate(henge_disk_held_entries_total[5m])
            + on (job, instance) sum by (job, instance) (rate(henge_disk_refused_items_total{reason!="size"}[5m])))
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "clients write more than the disk tier of {{ $labels.node }} in {{ $labels.cluster }} can take"
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierThrottles.md

      # SSDs are typically rated for one to three drive writes per day.
      - alert: HengeDiskTierWears
        expr: |
          rate(henge_disk_written_bytes_total[1d]) * 86400 / henge_disk_size_bytes
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 3
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.node }} in {{ $labels.cluster }} writes {{ $value | printf "%.1f" }} times the size of its
            disk tier per day
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierWears.md

      - alert: HengeStandsStill
        expr: |
          increase(henge_stalls_total[10m])
          * on (job, instance) group_left (namespace, cluster, node) henge_node_info > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the process of {{ $labels.node }} in {{ $labels.cluster }} is pausing repeatedly"
          runbook_url: file:///usr/share/henge/runbooks/HengeStandsStill.md

      # The range bridges the gaps of a node that returns and relapses.
      - alert: HengeNodeSick
        expr: |
          max by (job, namespace, cluster, member, cause) (
            max_over_time(henge_member_impaired[2m])
            * on (job, instance) group_left (namespace, cluster) henge_node_info) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} in {{ $labels.cluster }} or a link to it is sick: {{ $labels.cause }}"
          runbook_url: file:///usr/share/henge/runbooks/HengeNodeSick.md

      - alert: HengeCertificateExpires
        expr: |
          (henge_tls_certificate_expiry_seconds - time())
          * on (job, instance) group_left (namespace, cluster, node) henge:process_info < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            the TLS certificate of {{ $labels.node }} in {{ $labels.cluster }} expires in
            {{ $value | humanizeDuration }}
          runbook_url: file:///usr/share/henge/runbooks/HengeCertificateExpires.md
