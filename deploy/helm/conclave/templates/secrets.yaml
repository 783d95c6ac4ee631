{{- $name := include "conclave.name" . }}
{{- /* The first pod fills these two. They are created here, so that it needs no permission to create Secrets. */}}
{{- range $store := list "cluster" "operator" }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ $store }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "conclave.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
type: Opaque
{{- end }}
{{- if not .Values.keyfile.existingSecret }}
{{- $secret := include "conclave.keyfileSecret" . }}
{{- $data := dig "data" dict (lookup "v1" "Secret" .Release.Namespace $secret) }}
{{- if and (not $data) (dig "data" dict (lookup "v1" "Secret" .Release.Namespace (printf "%s-cluster" $name))) }}
{{- fail (printf "a cluster exists, but the Secret %s does not. Restore it, or set keyfile.existingSecret" $secret) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
type: Opaque
# `helm template` cannot look up the existing key. Applying its output must fail rather than replace the key.
immutable: true
data: {{- $data | default (dict .Values.keyfile.key (randBytes 32 | sha256sum | b64enc)) | toYaml | nindent 2 }}
{{- end }}
