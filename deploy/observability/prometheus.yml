# Example Prometheus configuration for one cluster. The rules and the dashboard expect the job name `conclave`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: [localhost:9093]

scrape_configs:
  - job_name: conclave
    scheme: https
    tls_config:
      ca_file: ca.pem
    static_configs:
      - targets: [node1.example.com:7400, node2.example.com:7400, node3.example.com:7400]
