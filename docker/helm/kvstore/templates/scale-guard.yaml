{{- if and .Values.guardScaling (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- $name := include "kvstore.name" . }}
{{- $policy := printf "%s.%s.kvstore" $name .Release.Namespace }}
# `kubectl scale` and autoscalers would stop nodes without draining them. Stopping all nodes is harmless to the data.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "kvstore.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets/scale], resourceNames: [{{ quote $name }}]}
  validations:
    - expression: "!has(object.spec.replicas) || object.spec.replicas in [0, {{ int .Values.replicas }}]"
      message: this would skip admitting or draining nodes; use helm upgrade --set replicas=COUNT instead
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "kvstore.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}
