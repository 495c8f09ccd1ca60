# Prometheus scrapes the healthy services of the cluster, found as if the
# agent were Consul's: peer agent --consul 127.0.0.1:8500

global:
  scrape_interval: 15s

scrape_configs:
  - job_name: consul
    consul_sd_configs:
      - server: 127.0.0.1:8500
        refresh_interval: 15s
    relabel_configs:
      - {source_labels: [__meta_consul_service], target_label: service}
      - {source_labels: [__meta_consul_node], target_label: node}
      - {source_labels: [__meta_consul_health], regex: passing, action: keep}
