{{- with .Values.restore.file }}
{{- /* Only `helm template` finds no ServiceAccount. */}}
{{- if lookup "v1" "ServiceAccount" $.Release.Namespace "default" }}
{{- fail "restore.file cannot be part of a release, because a rollback would repeat the restore. Use helm template, as in docs/kubernetes.md" }}
{{- end }}
{{- $args := concat (list "snapshot" "restore" (print "/backups/" .)) (ternary (list "--replace" "--yes") list $.Values.restore.replace) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvstore.name" $ }}-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        {{- include "kvstore.client" (dict "root" $ "name" "restore" "backups" true "args" $args) | nindent 8 }}
      {{- include "kvstore.clientPod" (dict "root" $ "backups" true) | nindent 6 }}
{{- end }}
