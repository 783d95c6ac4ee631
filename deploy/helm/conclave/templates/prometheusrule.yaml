{{- if .Values.metrics.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
    {{- with .Values.metrics.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $installed := "file:///usr/share/doc/conclave/manual.html" }}
  {{- $manual := .Values.metrics.prometheusRule.manualUrl | default $installed }}
  {{- .Files.Get "files/rules.yml" | replace "job=\"conclave\"" (printf "job=%q" .Values.metrics.jobName) | replace $installed $manual | nindent 2 }}
{{- end }}
