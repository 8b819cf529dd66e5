{{/* The fields that the nodes' pods and the Jobs' pods share. */}}
{{- define "kvstore.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
  # The file backend can have millions of files.
  fsGroupChangePolicy: OnRootMismatch
  {{- with .Values.podSecurityContext }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end -}}

{{- define "kvstore.container" -}}
image: {{ include "kvstore.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* A container that runs `kv` with `args` as an administrator. Also takes `root`, `name`, and optionally `url`, `config` and `backups`. */}}
{{- define "kvstore.client" -}}
- name: {{ .name }}
  {{- include "kvstore.container" .root | nindent 2 }}
  args: {{ toJson .args }}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 1Gi}
  env:
    - {name: KV_URL, value: {{ .url | default (include "kvstore.serviceURL" .root) | quote }}}
    - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    {{- if .root.Values.security.enabled }}
    - {name: KV_CA, value: /security/ca.crt}
    - name: KV_TOKEN
      valueFrom:
        secretKeyRef: {name: {{ include "kvstore.name" .root }}-admin, key: token}
    {{- end }}
  volumeMounts:
    - {name: tmp, mountPath: /tmp}
    {{- if .root.Values.security.enabled }}
    - {name: security, mountPath: /security, readOnly: true}
    {{- end }}
    {{- if .config }}
    - {name: config, mountPath: /etc/kv, readOnly: true}
    {{- end }}
    {{- if .backups }}
    - {name: backups, mountPath: /backups}
    {{- end }}
{{- end -}}

{{/* The rest of a pod of such containers. Takes `root`, and optionally `backups` and the name of a `config` map. */}}
{{- define "kvstore.clientPod" -}}
{{ include "kvstore.pod" .root }}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- if .root.Values.security.enabled }}
  - name: security
    secret:
      secretName: {{ include "kvstore.name" .root }}-admin
      items: [{key: ca.crt, path: ca.crt}]
  {{- end }}
  {{- with .config }}
  - {name: config, configMap: {name: {{ . }}}}
  {{- end }}
  {{- if .backups }}
  - name: backups
    persistentVolumeClaim:
      claimName: {{ required "set backup.claim to the volume with the snapshots" .root.Values.backup.claim | quote }}
  {{- end }}
{{- end -}}
