{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "conclave.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {{- include "conclave.nodeLabels" . | nindent 14 }}
    # Joining nodes and the chart's jobs are clients too.
    - ports: [{port: 7400}]
      from:
        - podSelector:
            matchLabels: {{- include "conclave.releaseLabels" . | nindent 14 }}
    {{- with .Values.networkPolicy.clients }}
    - ports: [{port: 7400}, {port: 7402}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
