{{- if .Values.backup.claim }}
{{- $file := "/backups/$(POD_NAME).kvsnap" }}
{{- $name := include "kvstore.name" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {{- include "kvstore.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        spec:
          restartPolicy: Never
          # Each step runs only if those before it have succeeded.
          initContainers:
            {{- include "kvstore.client" (dict "root" . "name" "save" "backups" true "args" (list "snapshot" "save" $file)) | nindent 12 }}
            {{- include "kvstore.client" (dict "root" . "name" "verify" "backups" true "args" (list "snapshot" "inspect" $file)) | nindent 12 }}
          containers:
            - name: prune
              {{- include "kvstore.container" . | nindent 14 }}
              # Deletes this release's old snapshots, and lists the others.
              command: [find, /backups, -maxdepth, "1", -name, "{{ $name }}-backup-*.kvsnap*"]
              args: ["(", -mmin, "+{{ mul .Values.backup.keepDays 1440 }}", -delete, -o, -printf, '%TF %TR %s %f\n', ")"]
              resources:
                requests: {cpu: 10m, memory: 16Mi}
                limits: {memory: 64Mi}
              volumeMounts:
                - {name: backups, mountPath: /backups}
          {{- include "kvstore.clientPod" (dict "root" . "backups" true) | nindent 10 }}
{{- end }}
