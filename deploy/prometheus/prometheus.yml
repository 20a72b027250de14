# One job for each cluster: the alerts and the Grafana dashboard tell clusters apart by the label job.
# Each daemon needs a metrics-addr that Prometheus can reach.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: swarmnet
    static_configs:
      - targets: ["192.0.2.1:9747", "192.0.2.2:9747", "192.0.2.3:9747"]
