# Tests that need days of samples. They would be slow at the one-minute evaluation interval of henge.test.yml.
rule_files: [henge.rules.yml]
evaluation_interval: 30m
tests:
  - name: HengeHitRatioFell from 90 % to 50 %, but not to 85 %
    interval: 5m
    input_series:
      - {series: 'henge_node_info{job="henge", instance="a", cluster="shop", node="n1"}', values: 1x2100}
      - series: 'memcached_commands_total{job="henge", instance="a", command="get", status="hit"}'
        values: 0+900x2019 1818000+850x19 1835000+500x19 1845000+900x20
      - series: 'memcached_commands_total{job="henge", instance="a", command="get", status="miss"}'
        values: 0+100x2019 202000+150x19 205000+500x19 215000+100x20
    alert_rule_test:
      - {alertname: HengeHitRatioFell, eval_time: 10200m}
      - alertname: HengeHitRatioFell
        eval_time: 10290m
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop}
            exp_annotations:
              summary: "the hit ratio of shop is 50%, more than 10 points lower than a week ago"
              runbook_url: file:///usr/share/henge/runbooks/HengeHitRatioFell.md
      - {alertname: HengeHitRatioFell, eval_time: 10350m}

  - name: HengeDiskTierWears at four times the size per day, but not at two
    interval: 5m
    input_series:
      - {series: 'henge_node_info{job="henge", instance="a", cluster="shop", node="n1"}', values: 1x1200}
      - {series: 'henge_disk_size_bytes{job="henge", instance="a"}', values: 288000x1200}
      - {series: 'henge_disk_written_bytes_total{job="henge", instance="a"}', values: 0+2000x431 864000+4000x431 2592000+1000x330}
    alert_rule_test:
      - {alertname: HengeDiskTierWears, eval_time: 30h}
      - alertname: HengeDiskTierWears
        eval_time: 70h
        exp_alerts:
          - exp_labels: {severity: warning, job: henge, cluster: shop, instance: a, node: n1}
            exp_annotations:
              summary: "n1 in shop writes 4.0 times the size of its disk tier per day"
              runbook_url: file:///usr/share/henge/runbooks/HengeDiskTierWears.md
      - {alertname: HengeDiskTierWears, eval_time: 96h}
