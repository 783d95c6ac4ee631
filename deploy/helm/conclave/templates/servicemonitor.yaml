{{- if .Values.metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "conclave.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: client
      scheme: https
      interval: {{ .Values.metrics.serviceMonitor.interval }}
      tlsConfig:
        serverName: {{ include "conclave.serviceHost" . }}
        ca:
          secret: {name: {{ include "conclave.name" . }}-cluster, key: client-ca.pem}
      # The alerting rules expect that only the instance label differs between nodes.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ .Values.metrics.jobName | quote }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        - {action: labeldrop, regex: pod}
{{- end }}
