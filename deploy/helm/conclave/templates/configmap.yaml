apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
data:
  peers: {{ include "conclave.peers" . | quote }}
  # The value of CONCLAVE_ENDPOINTS for clients in this Kubernetes cluster.
  endpoints: {{ include "conclave.endpoints" . | quote }}
