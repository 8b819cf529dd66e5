{{- with .Values.restore.file }}
{{- if include "kvstore.seesCluster" $ }}
{{- fail "restore.file cannot be part of a release, because a rollback would repeat the restore. Use helm template, as in docs/kubernetes.md" }}
{{- end }}
{{- $args := list "snapshot" "restore" (print "/backups/" .) }}
{{- if $.Values.restore.replace }}
  {{- $args = concat $args (list "--replace" "--yes") }}
{{- else if $.Values.restore.overwrite }}
  {{- $args = append $args "--overwrite" }}
{{- else if $.Values.restore.keep }}
  {{- $args = append $args "--keep" }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvstore.name" $ }}-restore
  labels: {{- include "kvstore.labels" $ | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    metadata: {{- include "kvstore.clientMetadata" (dict "root" $) | nindent 6 }}
    spec:
      restartPolicy: Never
      containers:
        {{- include "kvstore.client" (dict "root" $ "name" "restore" "backups" true "args" $args) | nindent 8 }}
      {{- include "kvstore.clientPod" (dict "root" $ "backups" true) | nindent 6 }}
{{- end }}
