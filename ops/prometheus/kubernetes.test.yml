# What only Kubernetes does: a restarted container keeps its address, a recreated pod gets a new one, and a pod without an
# address is no target. Tests/Integration/test_monitoring.py also runs the other files' tests with Kubernetes' labels.
rule_files: [henge.rules.yml]
evaluation_interval: 1m
tests:
  - name: a pod in CrashLoopBackOff is no rollout
    interval: 1m
    input_series:
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-0", instance="10.1.0.1:11215", cluster="henge", node="henge-0"}'
        values: 1x60
      - series: 'henge_health{job="henge-nodes", namespace="shop", pod="henge-0", instance="10.1.0.1:11215", level="at risk"}'
        values: 1x60
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-1", instance="10.1.0.2:11215", cluster="henge", node="henge-1"}'
        values: 1 1 stale _x3 1 1 stale _x3 1 1 stale _x3 1 1 stale _x3 1 1 stale _x3 1 1 stale _x3 1 1 stale _x3 1 1 stale _x3
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-1", instance="10.1.0.2:11215"}'
        values: 5 65 stale _x3 5 65 stale _x3 5 65 stale _x3 5 65 stale _x3 5 65 stale _x3 5 65 stale _x3 5 65 stale _x3 5 65 stale _x3
    promql_expr_test:
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 23m
        exp_samples:
          - {labels: '{alertname="HengeAtRisk", namespace="shop"}', value: 1}
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 44m
        exp_samples:
          - {labels: '{alertname="HengeAtRisk", namespace="shop"}', value: 1}

  - name: all pods are gone, beside a release of the same name in another namespace
    interval: 1m
    input_series:
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-0", instance="10.1.0.1:11215", cluster="henge", node="henge-0"}'
        values: 1x9 stale
      - series: 'up{job="henge-nodes", namespace="shop", pod="henge-0", instance="10.1.0.1:11215"}'
        values: 1x9 stale
      - series: 'henge_node_info{job="henge-nodes", namespace="blog", pod="henge-0", instance="10.1.0.2:11215", cluster="henge", node="henge-0"}'
        values: 1x60
      - series: 'up{job="henge-nodes", namespace="blog", pod="henge-0", instance="10.1.0.2:11215"}'
        values: 1x60
    promql_expr_test:
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples: []
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="HengeSilent", namespace="shop"}', value: 1}

  - name: a rollout to new addresses fires nothing, and silences no other namespace
    interval: 1m
    input_series:
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-0", instance="10.1.0.1:11215", cluster="henge", node="henge-0"}'
        values: 1x40
      - series: 'henge_health{job="henge-nodes", namespace="shop", pod="henge-0", instance="10.1.0.1:11215", level="at risk"}'
        values: 0 1x15 0x24
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-1", instance="10.1.1.1:11215", cluster="henge", node="henge-1"}'
        values: 1x1 stale
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-1", instance="10.1.1.1:11215"}'
        values: 9000+60x1 stale
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-1", instance="10.1.2.1:11215", cluster="henge", node="henge-1"}'
        values: _x3 1x40
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-1", instance="10.1.2.1:11215"}'
        values: _x3 10+60x40
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-2", instance="10.1.1.2:11215", cluster="henge", node="henge-2"}'
        values: 1x5 stale
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-2", instance="10.1.1.2:11215"}'
        values: 9000+60x5 stale
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-2", instance="10.1.2.2:11215", cluster="henge", node="henge-2"}'
        values: _x7 1x40
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-2", instance="10.1.2.2:11215"}'
        values: _x7 10+60x40
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-3", instance="10.1.1.3:11215", cluster="henge", node="henge-3"}'
        values: 1x9 stale
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-3", instance="10.1.1.3:11215"}'
        values: 9000+60x9 stale
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-3", instance="10.1.2.3:11215", cluster="henge", node="henge-3"}'
        values: _x11 1x40
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-3", instance="10.1.2.3:11215"}'
        values: _x11 10+60x40
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-4", instance="10.1.1.4:11215", cluster="henge", node="henge-4"}'
        values: 1x13 stale
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-4", instance="10.1.1.4:11215"}'
        values: 9000+60x13 stale
      - series: 'henge_node_info{job="henge-nodes", namespace="shop", pod="henge-4", instance="10.1.2.4:11215", cluster="henge", node="henge-4"}'
        values: _x15 1x40
      - series: 'memcached_uptime_seconds{job="henge-nodes", namespace="shop", pod="henge-4", instance="10.1.2.4:11215"}'
        values: _x15 10+60x40
      - series: 'henge_node_info{job="henge-nodes", namespace="blog", pod="henge-0", instance="10.1.0.2:11215", cluster="henge", node="henge-0"}'
        values: 1x40
      - series: 'henge_health{job="henge-nodes", namespace="blog", pod="henge-0", instance="10.1.0.2:11215", level="at risk"}'
        values: 0 1x15 0x24
    promql_expr_test:
      - expr: 'group by (alertname, namespace) (count_over_time(ALERTS{alertstate="firing"}[40m]))'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HengeAtRisk", namespace="blog"}', value: 1}
