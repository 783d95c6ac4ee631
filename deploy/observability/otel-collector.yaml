# Example configuration for an OpenTelemetry Collector (contrib distribution) that runs alongside each node and exports
# its metrics and audit records over OTLP. For audit records, set `[audit.file] path = "/var/log/conclave/audit.json"`
# in conclave.toml and add the collector's user to the conclave group.
extensions:
  # Persists the file offset, so that a restart neither skips nor repeats records.
  file_storage:
    directory: /var/lib/otelcol-contrib

receivers:
  prometheus:
    config:
      scrape_configs:
        - job_name: conclave
          scrape_interval: 15s
          scheme: https
          tls_config:
            ca_file: /etc/otelcol-contrib/conclave-ca.pem
          static_configs:
            - targets: [node1.example.com:7400]
  filelog:
    include: [/var/log/conclave/audit.json]
    start_at: beginning
    storage: file_storage
    operators:
      - type: json_parser
        timestamp:
          parse_from: attributes.eventTime
          layout: "%Y-%m-%dT%H:%M:%SZ"

processors:
  batch:

exporters:
  otlphttp:
    endpoint: https://otlp.example.com:4318

service:
  extensions: [file_storage]
  pipelines:
    metrics: {receivers: [prometheus], processors: [batch], exporters: [otlphttp]}
    logs: {receivers: [filelog], processors: [batch], exporters: [otlphttp]}
