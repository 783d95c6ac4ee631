# Values for the chart of External Secrets Operator. Never run with its controller.
extraEnv:
  - { name: AWS_SECRETSMANAGER_ENDPOINT, value: "https://conclave.conclave.svc.cluster.local:7400" }
  - { name: AWS_STS_ENDPOINT, value: "https://conclave.conclave.svc.cluster.local:7400" }
  - { name: AWS_ENDPOINT_URL, value: "https://conclave.conclave.svc.cluster.local:7400" }
  - { name: AWS_ENDPOINT_URL_STS, value: "https://conclave.conclave.svc.cluster.local:7400" }
  - { name: AWS_CA_BUNDLE, value: /etc/conclave/ca.pem }
  - { name: AWS_EC2_METADATA_DISABLED, value: "true" }
extraVolumes:
  - { name: conclave-ca, configMap: { name: conclave-ca } }
extraVolumeMounts:
  - { name: conclave-ca, mountPath: /etc/conclave, readOnly: true }
