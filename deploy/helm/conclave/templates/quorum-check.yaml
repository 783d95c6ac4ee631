{{- if not (or .Values.skipQuorumCheck .Values.maintenance) }}
{{- range $name, $hook := dict "quorum-check" "pre-upgrade" "rollback-check" "pre-rollback" }}
{{- with $ }}
---
# A parallel StatefulSet rolls out even if other pods are unready, and no disruption budget applies to that.
# A rollback is needed just when a voter is unhealthy, so it only has to keep every voter's pod.
# Argo CD also runs the upgrade hook before the first installation, when the cluster's Secret does not exist.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "conclave.name" . }}-{{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # Also fails the hook if the new image cannot be pulled.
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- include "conclave.hookMetadata" (dict "root" . "component" $name) | nindent 6 }}
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: {{ $name }}
          args:
            - cluster
            - upgrade
            - check
            - --if-installed
            - --hosts={{ include "conclave.peers" . }}
            {{- if eq $hook "pre-rollback" }}
            - --hosts-only
            - --if-serving
            {{- end }}
          {{- include "conclave.clientContainer" (dict "root" . "user" "join" "optional" true) | nindent 10 }}
      volumes:
        - name: ca
          projected:
            sources:
              - {{ include "conclave.caSource" . | indent 16 | trim }}
                  optional: true
{{- end }}
{{- end }}
{{- end }}
