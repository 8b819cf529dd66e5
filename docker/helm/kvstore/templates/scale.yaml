{{- if not .Values.firstInstall }}
{{- $name := include "kvstore.name" . }}
{{- /* The Service has no endpoint while no pod is ready. */}}
{{- $urls := list }}
{{- range until 3 }}
  {{- $urls = append $urls (printf "%s://%s:8000" (include "kvstore.scheme" $) (include "kvstore.podHost" (list $ .))) }}
{{- end }}
{{- /* An upgrade must be able to repair a cluster that is down, unless that would skip a drain or an invitation. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $isDown := and $running (not (dig "status" "readyReplicas" 0 $running)) }}
{{- $isSkipped := and $isDown (or (eq (int $running.spec.replicas) (int .Values.replicas)) (include "kvstore.needsBootstrap" .)) }}
{{- $args := list "scale" $name (toString (int .Values.replicas)) "--wait" .Values.scaleTimeout }}
{{- $events := ternary "pre-rollback" "pre-upgrade,pre-rollback" (not (not $isSkipped)) }}
# All pods share their configuration, so an invalid one would stop any pod that restarts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scale
  labels: {{- include "kvstore.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  cluster.json: |
    {{- include "kvstore.config" (list . .Values.replicas) | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale
  labels: {{- include "kvstore.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      initContainers:
        {{- $check := list "config" "check" "/etc/kv/cluster.json" }}
        {{- include "kvstore.client" (dict "root" . "name" "check" "config" true "args" $check) | nindent 8 }}
      containers:
        {{- include "kvstore.client" (dict "root" . "name" "scale" "url" (join "," $urls) "args" $args) | nindent 8 }}
      {{- include "kvstore.clientPod" (dict "root" . "config" (print $name "-scale")) | nindent 6 }}
{{- end }}
