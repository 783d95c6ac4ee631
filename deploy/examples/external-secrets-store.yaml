# A store that authenticates as a service account, and a secret to copy. Never run with the operator's controller.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: billing
  namespace: shop
  annotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/billing" }
---
apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: { name: conclave, namespace: shop }
spec:
  provider:
    aws:
      service: SecretsManager
      region: us-east-1
      auth: { jwt: { serviceAccountRef: { name: billing } } }
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: { name: db, namespace: shop }
spec:
  refreshInterval: 1m
  secretStoreRef: { kind: SecretStore, name: conclave }
  target: { name: db }
  data:
    - secretKey: password
      remoteRef: { key: shop/db }
