{{/* The prefix of all names. Its length leaves room for the suffixes that the chart and Kubernetes add. */}}
{{- define "conclave.name" -}}
{{- $default := ternary .Release.Name (printf "%s-conclave" .Release.Name) (contains "conclave" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "conclave.releaseLabels" -}}
app.kubernetes.io/name: conclave
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "conclave.nodeLabels" -}}
{{ include "conclave.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "conclave.labels" -}}
{{ include "conclave.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "conclave.image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- end -}}
{{- end }}

{{- define "conclave.keyfileSecret" -}}
{{ .Values.keyfile.existingSecret | default (printf "%s-keyfile" (include "conclave.name" .)) }}
{{- end }}

{{- define "conclave.serviceHost" -}}
{{ include "conclave.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The domain of the pods' host names. */}}
{{- define "conclave.peerDomain" -}}
{{ include "conclave.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The pods' host names, comma-separated. */}}
{{- define "conclave.peers" -}}
{{- range $ordinal := until (int .Values.replicas) -}}
{{ if $ordinal }},{{ end }}{{ include "conclave.name" $ }}-{{ $ordinal }}.{{ include "conclave.peerDomain" $ }}
{{- end -}}
{{- end }}

{{- define "conclave.endpoints" -}}
{{ include "conclave.peers" . | replace "," ":7400," }}:7400
{{- end }}

{{/* A setting as an environment variable's value. JSON scalars and lists are valid TOML, but objects are not. */}}
{{- define "conclave.setting" -}}
{{- if kindIs "map" . -}}
{{- $fields := list -}}
{{- range $key, $value := . -}}
{{- $text := ternary (toJson $value) (include "conclave.setting" $value) (kindIs "string" $value) -}}
{{- $fields = append $fields (printf "%s = %s" (toJson $key) $text) -}}
{{- end -}}
{{ printf "{%s}" (join ", " $fields) }}
{{- else if kindIs "string" . -}}
{{ . }}
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end }}

{{/* What the node's container and its init container have in common. Ends with the list of variables. */}}
{{- define "conclave.nodeContainer" -}}
image: {{ include "conclave.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - name: CONCLAVE_KEYS_KEYFILE
    value: /run/conclave/root.keyfile
  {{- if not (dig "console" "hosts" nil (.Values.config | default dict)) }}
  {{- $exposed := ternary (first .Values.cluster.extraHosts) "" .Values.service.console }}
  - name: CONCLAVE_CONSOLE_HOSTS
    value: {{ coalesce .Values.service.consoleHost $exposed "localhost" | list | toJson | quote }}
  {{- end }}
  {{- range $section, $settings := .Values.config }}
  {{- range $key, $value := $settings }}
  - name: {{ printf "CONCLAVE_%s_%s" $section $key | upper | quote }}
    value: {{ include "conclave.setting" $value | quote }}
  {{- end }}
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "conclave.nodeMounts" -}}
- {name: data, mountPath: /var/lib/conclave}
- {name: run, mountPath: /run/conclave}
- {name: tmp, mountPath: /tmp}
{{- if .Values.backup.existingClaim }}
- {name: backups, mountPath: /backups}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* What all pods have in common. */}}
{{- define "conclave.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The labels and annotations of a hook's pod. Takes `root`, `component`, and optionally more `annotations`. */}}
{{- define "conclave.hookMetadata" -}}
{{- $labels := set (include "conclave.releaseLabels" .root | fromYaml) "app.kubernetes.io/component" .component -}}
labels: {{- merge $labels .root.Values.podLabels | toYaml | nindent 2 }}
annotations: {{- merge (.annotations | default dict) .root.Values.podAnnotations | toYaml | nindent 2 }}
{{- end }}

{{/* A container that runs a client command. Takes `root`, `user` to select an access key in the cluster Secret, and
`optional` to start without that key. */}}
{{- define "conclave.clientContainer" -}}
{{- $secret := printf "%s-cluster" (include "conclave.name" .root) -}}
image: {{ include "conclave.image" .root | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
securityContext: {{- toYaml .root.Values.securityContext | nindent 2 }}
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - {name: CONCLAVE_ENDPOINTS, value: {{ include "conclave.endpoints" .root | quote }}}
  - {name: CONCLAVE_CA, value: /etc/conclave/client-ca.pem}
  - {name: AWS_REGION, value: {{ first .root.Values.cluster.regions | quote }}}
  - name: AWS_ACCESS_KEY_ID
    valueFrom:
      secretKeyRef: {name: {{ $secret }}, key: {{ .user }}-access-key-id{{ if .optional }}, optional: true{{ end }}}
  - name: AWS_SECRET_ACCESS_KEY
    valueFrom:
      secretKeyRef: {name: {{ $secret }}, key: {{ .user }}-secret-access-key{{ if .optional }}, optional: true{{ end }}}
volumeMounts:
  - {name: ca, mountPath: /etc/conclave, readOnly: true}
{{- end }}

{{/* The projected volume source for the cluster's CA certificate. */}}
{{- define "conclave.caSource" -}}
secret:
  name: {{ include "conclave.name" . }}-cluster
  items: [{key: client-ca.pem, path: client-ca.pem}]
{{- end }}
