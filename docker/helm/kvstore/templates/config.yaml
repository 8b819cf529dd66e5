apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvstore.name" . }}
  labels: {{- include "kvstore.labels" . | nindent 4 }}
data:
  cluster.json: |
    {{- include "kvstore.config" (list . .Values.replicas) | nindent 4 }}
