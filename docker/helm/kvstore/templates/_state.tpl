{{/* Not empty during the first install, or if its Job has not finished, for example because the image was wrong. */}}
{{- define "kvstore.needsBootstrap" -}}
{{- if kindIs "bool" .Values.firstInstall -}}
  {{- if .Values.firstInstall }}yes{{ end -}}
{{- else if .Release.IsInstall -}}
  yes
{{- else -}}
  {{- range (lookup "batch/v1" "Job" .Release.Namespace "").items -}}
    {{- $isOurs := regexMatch (printf "^%s-bootstrap-[0-9]+$" (include "kvstore.name" $)) .metadata.name -}}
    {{- if and $isOurs (not (dig "status" "succeeded" 0 .)) }}yes{{ end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Rises at the first upgrade after the certificates are a year old. They are valid for two years. */}}
{{- define "kvstore.certificateGeneration" -}}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (print (include "kvstore.name" .) "-nodes") -}}
{{- $issued := dig "metadata" "annotations" "kvstore/issued" (now | unixEpoch) $stored | int64 -}}
{{- $isDue := and .Values.security.generate (gt (sub (now | unixEpoch) $issued) 31536000) -}}
{{ add (dig "metadata" "annotations" "kvstore/generation" 1 $stored) (ternary 1 0 $isDue) }}
{{- end -}}
