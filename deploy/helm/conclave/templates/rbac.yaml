apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    {{- if .Values.cluster.create }}
    resourceNames: [{{ include "conclave.name" . }}-cluster, {{ include "conclave.name" . }}-operator]
    verbs: [get, update]
    {{- else }}
    resourceNames: [{{ include "conclave.name" . }}-cluster]
    verbs: [get]
    {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "conclave.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "conclave.name" . }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "conclave.name" . }}, namespace: {{ .Release.Namespace | quote }}}
