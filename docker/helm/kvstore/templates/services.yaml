apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvstore.name" . }}
  labels: {{- include "kvstore.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "kvstore.selector" . | nindent 4 }}
  ports:
    - {name: control, port: 8000, targetPort: control}
    - {name: data, port: 8001, targetPort: data}
    {{- range .Values.redis }}
    - {name: redis-{{ .port }}, port: {{ .port }}, targetPort: redis-{{ .port }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvstore.name" . }}-nodes
  labels: {{- include "kvstore.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "kvstore.selector" . | nindent 4 }}
  ports:
    - {name: control, port: 8000, targetPort: control}
    - {name: data, port: 8001, targetPort: data}
    - {name: peer, port: 9001, targetPort: peer}
