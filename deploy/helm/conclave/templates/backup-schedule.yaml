{{- $backup := .Values.backup }}
{{- if $backup.enabled }}
{{- if eq (empty $backup.to) (empty $backup.existingClaim) }}
{{- fail "set either backup.to or backup.existingClaim" }}
{{- end }}
# The cluster takes its own backups. This job only stores the schedule.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "conclave.name" . }}-backup-schedule
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 4
  template:
    metadata:
      {{- include "conclave.hookMetadata" (dict "root" . "component" "backup-schedule") | nindent 6 }}
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: backup-schedule
          args:
            - backup
            - schedule
            - set
            - {{ printf "--to=%s" ($backup.to | default "/backups") | quote }}
            - --every={{ $backup.every }}
            - --keep={{ $backup.keep }}
            - --yes
            {{- /* The command keeps omitted settings, so a value that was removed is passed as empty. */}}
            - {{ printf "--full=%s" ($backup.full | default "") | quote }}
            {{- if $backup.to }}
            - --s3-addressing-style={{ $backup.s3.addressingStyle }}
            - {{ required "backup.s3.endpointUrl is required" $backup.s3.endpointUrl | printf "--endpoint-url=%s" | quote }}
            - {{ printf "--s3-region=%s" ($backup.s3.region | default "") | quote }}
            - {{ printf "--credentials-secret=%s" ($backup.s3.credentialsSecret | default "") | quote }}
            {{- if $backup.s3.caConfigMap }}
            - --s3-ca=/etc/conclave/s3-ca.pem
            {{- else }}
            - --s3-ca=
            {{- end }}
            {{- end }}
          {{- include "conclave.clientContainer" (dict "root" . "user" "backup") | nindent 10 }}
      volumes:
        - name: ca
          projected:
            sources:
              - {{ include "conclave.caSource" . | indent 16 | trim }}
              {{- with $backup.s3.caConfigMap }}
              - configMap:
                  name: {{ . }}
                  items: [{key: ca.pem, path: s3-ca.pem}]
              {{- end }}
{{- end }}
