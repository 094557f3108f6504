# Recording and alerting rules for Henge; README.md says how to use them, *.test.yml test them.
#
# What is about a cluster fires once, however many of its nodes say it. Names of clusters and nodes come from
# henge_node_info, which also keeps out other programs' series of the names memcached_* and process_*.
# One group, so that the alerts see what was recorded in the same turn.
groups:
  - name: henge
    rules:
      # How many nodes give each verdict. The nodes judge; no rule does so anew.
      - record: henge:health:nodes
        expr: |
          sum by (job, cluster, level) (henge_health * on (job, instance) group_left (cluster) henge_node_info)
      # By name: a pod comes back under another address.
      - record: henge:uptime_seconds
        expr: |
          min by (job, cluster, node) (
            memcached_uptime_seconds * on (job, instance) group_left (cluster, node) henge_node_info)
      # There while a rolling restart goes on. In a large cluster that takes longer than any alert waits, and at each
      # scrape some node is away. Exactly one start: a node that crashes again and again excuses nothing.
      # The last uptime bridges the node's absence, which would else be taken from the five minutes.
      - record: henge:restarting
        expr: group by (job, cluster) (resets(last_over_time(henge:uptime_seconds[30m])[5m:]) == 1)
      - record: henge:requests:rate5m
        expr: |
          sum by (job, instance) (rate(henge_request_duration_seconds_count[5m]))
          * on (job, instance) group_left (cluster, node) henge_node_info
      - record: henge:request_duration_seconds:p99
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(henge_request_duration_seconds_bucket[5m])))
          * on (job, instance) group_left (cluster, node) henge_node_info
      - record: henge:gets:rate30m
        expr: |
          sum by (job, cluster, status) (
            rate(memcached_commands_total{command="get"}[30m])
            * on (job, instance) group_left (cluster) henge_node_info)
      # Of less than a get a second, a ratio is chance.
      - record: henge:hit_ratio:rate30m
        expr: |
          sum by (job, cluster) (henge:gets:rate30m{status="hit"}) / (sum by (job, cluster) (henge:gets:rate30m) > 1)

      - alert: HengeDown
        expr: sum by (job, cluster) (henge:health:nodes{level="down"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} serves nothing at {{ $value }} of its nodes: they have no majority"
          runbook_url: file:///usr/share/henge/runbooks/HengeDown.md

      # Where all nodes are gone, none is left to say that the cluster is down.
      - alert: HengeSilent
        expr: |
          group by (job, cluster) (last_over_time(henge_node_info[1d]) and on (job) up)
          unless on (job, cluster) henge_node_info
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no node of {{ $labels.cluster }} answers Prometheus"
          runbook_url: file:///usr/share/henge/runbooks/HengeSilent.md

      - alert: HengeDegraded
        expr: sum by (job, cluster) (henge:health:nodes{level="degraded"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "some requests to {{ $labels.cluster }} wait or fail"
          runbook_url: file:///usr/share/henge/runbooks/HengeDegraded.md

      - alert: HengeAtRisk
        expr: |
          sum by (job, cluster) (henge:health:nodes{level="at risk"}) > 0
          unless on (job, cluster) henge:restarting
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the next loss of a node costs {{ $labels.cluster }} items or service"
          runbook_url: file:///usr/share/henge/runbooks/HengeAtRisk.md

      # The least count: a node that is cut off misses all the others.
      - alert: HengeNodeMissing
        expr: |
          min by (job, cluster) (
            (sum by (job, instance) (henge_members{liveness="down", lifecycle!="left"})
              - on (job, instance) henge_members_stopped)
            * on (job, instance) group_left (cluster) henge_node_info > 0)
          unless on (job, cluster) henge:restarting
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }} misses {{ $value }} of its nodes"
          runbook_url: file:///usr/share/henge/runbooks/HengeNodeMissing.md

      # Who sets a long fill delay and stops a node has chosen to do without its copies for so long.
      - alert: HengeShortOfCopies
        expr: |
          max by (job, cluster) (
            (henge_slices{state="short"} unless on (job, instance) henge_members_stopped > 0)
            * on (job, instance) group_left (cluster) henge_node_info) > 0
          unless on (job, cluster) henge:restarting
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} slices of {{ $labels.cluster }} have fewer copies than wanted"
          runbook_url: file:///usr/share/henge/runbooks/HengeShortOfCopies.md

      - alert: HengeTaskStalled
        expr: |
          (henge_task_progress_ratio and henge_task_stalled == 1)
          * on (job, instance) group_left (cluster, node) henge_node_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            the drain of {{ $labels.node }} of {{ $labels.cluster }} stands at {{ $value | humanizePercentage }}
          runbook_url: file:///usr/share/henge/runbooks/HengeTaskStalled.md

      - alert: HengeSlow
        expr: henge:request_duration_seconds:p99 > 0.05 and henge:requests:rate5m > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            1 of 100 requests to {{ $labels.node }} of {{ $labels.cluster }} takes over {{ $value | humanizeDuration }}
          runbook_url: file:///usr/share/henge/runbooks/HengeSlow.md

      - alert: HengeHitRatioFell
        expr: henge:hit_ratio:rate30m < henge:hit_ratio:rate30m offset 1w - 0.1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.cluster }} finds {{ $value | humanizePercentage }} of the keys, over 10 points less than a week
            ago
          runbook_url: file:///usr/share/henge/runbooks/HengeHitRatioFell.md

      # A full cache evicts, and that is no fault. Prometheus 3 writes the bound as 300.0.
      - alert: HengeEvictsYoungItems
        expr: |
          (sum by (job, instance) (rate(henge_evicted_age_seconds_bucket{le=~"300(.0)?"}[10m]))
            / (sum by (job, instance) (rate(henge_evicted_age_seconds_count[10m])) > 1))
          * on (job, instance) group_left (cluster, node) henge_node_info > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of what {{ $labels.node }} of {{ $labels.cluster }} evicts is younger than
            five minutes
          runbook_url: file:///usr/share/henge/runbooks/HengeEvictsYoungItems.md

      # Not the limit for items, which a cache is meant to reach, but the one at which the process is killed.
      - alert: HengeMemoryNearLimit
        expr: |
          process_resident_memory_bytes / henge_memory_allowed_bytes
          * on (job, instance) group_left (cluster, node) henge_node_info > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.node }} of {{ $labels.cluster }} takes {{ $value | humanizePercentage }} of the memory that the
            kernel allows it
          runbook_url: file:///usr/share/henge/runbooks/HengeMemoryNearLimit.md

      # The second that 'henge doctor' allows, and one for the scrape.
      - alert: HengeClockOff
        expr: |
          abs(henge_clock_seconds - timestamp(henge_clock_seconds))
          * on (job, instance) group_left (cluster, node) henge_node_info > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            the clock of {{ $labels.node }} of {{ $labels.cluster }} is {{ $value | humanizeDuration }} off that of
            Prometheus
          runbook_url: file:///usr/share/henge/runbooks/HengeClockOff.md

      # Outdated packets were meant for the node's last start: each restart brings some.
      - alert: HengeSealingRefused
        expr: |
          sum by (job, instance, cause) (rate(henge_sealing_refused_total{cause!="outdated"}[5m]))
          * on (job, instance) group_left (cluster, node) henge_node_info > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} of {{ $labels.cluster }} refuses packets or connections: {{ $labels.cause }}"
          runbook_url: file:///usr/share/henge/runbooks/HengeSealingRefused.md

      # Members that differ; or a node that was refused for its settings, and so is not there to be scraped.
      - alert: HengeSettingsDiffer
        expr: |
          (count by (job, cluster) (group by (job, cluster, hash) (
              henge_settings_info * on (job, instance) group_left (cluster) henge_node_info)) > 1
            unless on (job, cluster) henge:restarting)
          or sum by (job, cluster) (
            increase(henge_membership_events_total{type="configuration-differs"}[30m])
            * on (job, instance) group_left (cluster) henge_node_info) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "settings that should be equal differ between the nodes of {{ $labels.cluster }}"
          runbook_url: file:///usr/share/henge/runbooks/HengeSettingsDiffer.md

      - alert: HengeDiskFailed
        expr: henge_disk_failed * on (job, instance) group_left (cluster, node) henge_node_info == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.node }} of {{ $labels.cluster }} does not keep the cluster log"
          runbook_url: file:///usr/share/henge/runbooks/HengeDiskFailed.md

      - alert: HengeStandsStill
        expr: increase(henge_stalls_total[10m]) * on (job, instance) group_left (cluster, node) henge_node_info > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the process of {{ $labels.node }} of {{ $labels.cluster }} stands still again and again"
          runbook_url: file:///usr/share/henge/runbooks/HengeStandsStill.md

      - alert: HengeCertificateExpires
        expr: |
          (henge_tls_certificate_expiry_seconds - time())
          * on (job, instance) group_left (cluster, node) henge_node_info < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            the certificate of {{ $labels.node }} of {{ $labels.cluster }} ends in {{ $value | humanizeDuration }}
          runbook_url: file:///usr/share/henge/runbooks/HengeCertificateExpires.md
