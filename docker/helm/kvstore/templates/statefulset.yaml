{{- $name := include "kvstore.name" . }}
{{- $scheme := include "kvstore.scheme" . }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if ne (dig "metadata" "annotations" "kvstore/scheme" $scheme $running) $scheme }}
{{- fail "security.enabled cannot change in a rolling restart. Run helm uninstall, which keeps the data, and install the chart again" }}
{{- end }}
{{- $partitions := .Values.cluster.partitions | default 64 | int | toString }}
{{- if ne (dig "metadata" "annotations" "kvstore/partitions" $partitions $running) $partitions }}
{{- fail "cluster.partitions cannot change. Restore a snapshot into a new release instead" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "kvstore.labels" . | nindent 4 }}
  annotations:
    kvstore/scheme: {{ $scheme }}
    kvstore/partitions: {{ quote $partitions }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready before a quorum runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "kvstore.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "kvstore.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # Covers a single node, so that scaling restarts no pod.
        kvstore/config: {{ include "kvstore.config" (list . 1) | sha256sum }}
        {{- if .Values.security.enabled }}
        kvstore/certificates: {{ include "kvstore.certificateGeneration" . | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "kvstore.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 60
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $otherwise := dict "kubernetes.io/hostname" "DoNotSchedule" "topology.kubernetes.io/zone" "ScheduleAnyway" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $otherwise }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "kvstore.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: kv
          {{- include "kvstore.container" . | nindent 10 }}
          args: [node, --config, /etc/kv/cluster.json]
          resources: {{ toJson .Values.resources }}
          env:
            - {name: KV_NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- if .Values.machineAsZone }}
            - {name: KV_NODE_ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- end }}
            # For `kubectl exec`.
            - {name: KV_URL, value: "{{ $scheme }}://127.0.0.1:8000"}
            {{- if .Values.security.enabled }}
            - {name: KV_CA, value: /security/ca.crt}
            {{- end }}
          ports:
            - {name: control, containerPort: 8000}
            - {name: data, containerPort: 8001}
            - {name: peer, containerPort: 9001}
            {{- range .Values.redis }}
            - {name: redis-{{ .port }}, containerPort: {{ .port }}}
            {{- end }}
          # The ports open after the journal has been replayed.
          startupProbe:
            httpGet: {path: /livez, port: data, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: data, scheme: {{ upper $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: /readyz/rollout, port: control, scheme: {{ upper $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            # The Service sends connections here for a moment after the pod's deletion.
            preStop:
              exec: {command: [sleep, "3"]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/kv, readOnly: true}
            {{- if .Values.security.enabled }}
            # Single files, so that the container cannot read another pod's key.
            - {name: security, mountPath: /security/ca.crt, subPath: ca.crt, readOnly: true}
            - {name: security, mountPath: /security/tokens.json, subPath: tokens.json, readOnly: true}
            - {name: security, mountPath: /security/tls.crt, subPathExpr: $(KV_NODE_NAME).crt, readOnly: true}
            - {name: security, mountPath: /security/tls.key, subPathExpr: $(KV_NODE_NAME).key, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ $name }}}}
        {{- if .Values.security.enabled }}
        - {name: security, secret: {secretName: {{ $name }}-nodes, defaultMode: 288}} # 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "kvstore.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kvstore.selector" . | nindent 6 }}
