# Prometheus scrapes every service of the cluster, healthy or not, so that it sees
# failures. The agent's list omits only members that have left.

global:
  scrape_interval: 15s

scrape_configs:
  - job_name: peer
    http_sd_configs:
      - url: http://127.0.0.1:7980/v1/sd/prometheus   # ?service=web for one of them
        refresh_interval: 15s
    relabel_configs:
      # If the agents are registered as a service, leave them to the peer-agent job.
      - {source_labels: [__meta_peer_service], regex: peer-metrics, action: drop}
      - {source_labels: [__meta_peer_service], target_label: service}
      - {source_labels: [__meta_peer_node], target_label: node}
      # A service says where its metrics are: meta {metrics: /stats}.
      - {source_labels: [__meta_peer_meta_metrics], regex: (.+), target_label: __metrics_path__}

  - job_name: peer-agent                              # for alerts.yml and dashboard.json
    static_configs:
      - targets: [127.0.0.1:7980]                     # for the other hosts, see peer help monitoring
        labels: {cluster: peer}                       # a different value for each cluster
