apiVersion: v1
kind: Pod
metadata:
  name: {{ include "conclave.name" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "conclave.hookMetadata" (dict "root" . "component" "test" "annotations" $hook) | nindent 2 }}
spec:
  {{- include "conclave.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: status
      args: [cluster, status]
      {{- include "conclave.clientContainer" (dict "root" . "user" "join") | nindent 6 }}
  volumes:
    - name: ca
      projected:
        sources:
          - {{ include "conclave.caSource" . | indent 12 | trim }}
