{{- $name := include "conclave.name" . }}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int }}
{{- if le (mul (int .Values.replicas) 2) $running }}
{{- fail (printf "going from %d to %d replicas would lose the quorum" $running (int .Values.replicas)) }}
{{- end }}
{{- if ge (int .Values.drainSeconds) (int .Values.terminationGracePeriodSeconds) }}
{{- fail "drainSeconds must be less than terminationGracePeriodSeconds" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # A pod is ready only with a quorum, so starting the pods in order would deadlock.
  podManagementPolicy: Parallel
  # A replacement is ready shortly before it becomes a voter.
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "conclave.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "conclave.nodeLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "kubectl.kubernetes.io/default-container" "conclave") .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else if eq .Values.antiAffinity "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "conclave.nodeLabels" . | nindent 18 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "conclave.nodeLabels" . | nindent 20 }}
        {{- end }}
      initContainers:
        - name: provision
          args:
            - provision
            - --host=$(POD_NAME).{{ include "conclave.peerDomain" . }}
            - --host={{ include "conclave.serviceHost" . }}
            - --host={{ $name }}.{{ .Release.Namespace }}.svc
            - --host={{ $name }}.{{ .Release.Namespace }}
            - --host={{ $name }}
            - --host=localhost
            - --host=127.0.0.1
            {{- range .Values.cluster.extraHosts }}
            - {{ printf "--host=%s" . | quote }}
            {{- end }}
            - --peer=$(PEERS)
            - {{ printf "--bind=%s" .Values.bind | quote }}
            - --keyfile=/etc/conclave/root.keyfile
            - --cluster-store=secret:{{ $name }}-cluster
            {{- if .Values.cluster.create }}
            - --operator-store=secret:{{ $name }}-operator
            {{- range .Values.cluster.regions }}
            - --region={{ . }}
            {{- end }}
            {{- with .Values.cluster.accountId }}
            - --account-id={{ . }}
            {{- end }}
            {{- end }}
            {{- if .Values.maintenance }}
            - --pause
            {{- end }}
          {{- include "conclave.nodeContainer" . | nindent 10 }}
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Read from a ConfigMap, so that scaling does not restart the running pods.
            - name: PEERS
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: peers}
          volumeMounts:
            {{- include "conclave.nodeMounts" . | nindent 12 }}
            - {name: keyfile, mountPath: /etc/conclave, readOnly: true}
            # Only this container can use the Kubernetes API.
            - {name: service-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      containers:
        - name: conclave
          args: [server, --config=/var/lib/conclave/config/conclave.toml]
          {{- include "conclave.nodeContainer" . | nindent 10 }}
          volumeMounts:
            {{- include "conclave.nodeMounts" . | nindent 12 }}
          ports:
            - {name: client, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: console, containerPort: 7402}
          # Allow ten minutes for loading a large state.
          startupProbe:
            httpGet: {path: /healthz, port: client, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # /healthz does not depend on a quorum, so an outage restarts no node.
          livenessProbe:
            httpGet: {path: /healthz, port: client, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: client, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          {{- if and .Values.drainSeconds (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          # SIGTERM follows, on which a leader hands over its leadership before it stops.
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.drainSeconds }}}
          {{- end }}
      volumes:
        - name: keyfile
          secret:
            secretName: {{ include "conclave.keyfileSecret" . }}
            items: [{key: {{ .Values.keyfile.key | quote }}, path: root.keyfile}]
        - name: service-account
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 600}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: tmp
          emptyDir: {}
        {{- with .Values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: {{- include "conclave.nodeLabels" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
