# An example for two sites. Docs/Operations/Monitoring.md says how to make the token and the certificates.
# The rules need a job whose name begins with "holdfast", and a label `site` that differs for each cluster.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["localhost:9093"]

scrape_configs:
  - job_name: holdfast
    scheme: https
    authorization:
      credentials_file: prometheus.token
    tls_config:
      ca_file: ca.pem
      # Every node has this name in its certificate, whatever its address is.
      server_name: localhost
    static_configs:
      # Name the places, not the roles: the roles change at a failover.
      - targets: ["hf1.east.example:7001", "hf2.east.example:7001", "hf3.east.example:7001"]
        labels: {site: east}
      - targets: ["hf1.west.example:7001", "hf2.west.example:7001", "hf3.west.example:7001"]
        labels: {site: west}
