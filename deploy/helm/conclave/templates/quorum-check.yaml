{{- if not (or .Values.skipQuorumCheck .Values.maintenance) }}
# A parallel StatefulSet rolls out even if other pods are unready, and no disruption budget applies to that.
# Argo CD also runs this hook before the first installation, when the cluster's Secret does not exist.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "conclave.name" . }}-quorum-check
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # Also fails the hook if the new image cannot be pulled.
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "conclave.releaseLabels" . | nindent 8 }}
        app.kubernetes.io/component: quorum-check
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: quorum-check
          args: [cluster, upgrade, check, --if-installed, "--hosts={{ include "conclave.peers" . }}"]
          {{- include "conclave.clientContainer" (dict "root" . "user" "join" "optional" true) | nindent 10 }}
      volumes:
        - name: ca
          projected:
            sources:
              - {{ include "conclave.caSource" . | indent 16 | trim }}
                  optional: true
{{- end }}
