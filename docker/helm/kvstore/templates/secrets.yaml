{{- if and .Values.security.enabled .Values.security.generate }}
{{- $name := include "kvstore.name" . }}
{{- $stored := dict }}
{{- range list "ca" "nodes" "admin" "metrics" }}
  {{- $_ := set $stored . (lookup "v1" "Secret" $.Release.Namespace (print $name "-" .)) }}
{{- end }}
{{- $files := dig "data" dict $stored.nodes }}
{{- $notes := dig "metadata" "annotations" dict $stored.nodes }}

{{- $ca := "" }}
{{- if $stored.ca }}
  {{- $ca = buildCustomCert (get $stored.ca.data "ca.crt") (get $stored.ca.data "ca.key") }}
{{- else if $stored.nodes }}
  {{- fail (printf "The Secret %s-ca is missing, and the nodes would not trust a new CA. Restore it, or set security.generate to false" $name) }}
{{- else }}
  {{- $ca = genCA (print $name " CA") 3650 }}
{{- end }}
{{- $_ := set $files "ca.crt" (b64enc $ca.Cert) }}

{{- $hosts := include "kvstore.sharedHosts" . }}
{{- $generation := include "kvstore.certificateGeneration" . }}
{{- $issued := get $notes "kvstore/issued" }}
{{- if or (ne (get $notes "kvstore/generation") $generation) (ne (get $notes "kvstore/hosts") $hosts) }}
  {{- $files = pick $files "ca.crt" "tokens.json" }}
  {{- $issued = now | unixEpoch }}
{{- end }}
{{- $addresses := list "127.0.0.1" }}
{{- $names := list "localhost" }}
{{- range splitList " " $hosts }}
  {{- if regexMatch "^[0-9]+(\\.[0-9]+){3}$" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- range $ordinal := until (int .Values.replicas) }}
  {{- $node := printf "%s-%d" $name $ordinal }}
  {{- if not (hasKey $files (print $node ".crt")) }}
    {{- $own := list (print $node ".process.kv.invalid") (include "kvstore.podHost" (list $ $ordinal)) }}
    {{- $certificate := genSignedCert $node $addresses (concat $own $names) 730 $ca }}
    {{- $_ := set $files (print $node ".crt") (b64enc $certificate.Cert) }}
    {{- $_ := set $files (print $node ".key") (b64enc $certificate.Key) }}
  {{- end }}
{{- end }}

{{- $tokens := dict }}
{{- $entries := list }}
{{- range $user, $rights := dict "admin" "admin" "metrics" "read" }}
  {{- $token := dig "data" "token" "" (get $stored $user) | b64dec }}
  {{- if and (not $token) $stored.nodes }}
    {{- fail (printf "The Secret %s-%s has no token. Create it again with a token that has %s permission" $name $user $rights) }}
  {{- end }}
  {{- $token = $token | default (printf "%s.%s" $user (randBytes 32 | sha256sum)) }}
  {{- $_ := set $tokens $user (dict "token" (b64enc $token) "ca.crt" (b64enc $ca.Cert)) }}
  {{- $entries = append $entries (dict "name" $user "rights" $rights "sha256" (sha256sum $token)) }}
{{- end }}
{{- /* The cluster keeps its own list from the first start on, so this file never changes. */}}
{{- if not (hasKey $files "tokens.json") }}
  {{- $_ := set $files "tokens.json" (dict "tokens" $entries | toJson | b64enc) }}
{{- end }}

{{- range $suffix, $data := merge (dict "ca" (dict "ca.crt" (b64enc $ca.Cert) "ca.key" (b64enc $ca.Key)) "nodes" $files) $tokens }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- include "kvstore.labels" $ | nindent 4 }}
  annotations:
    # The volumes also outlive the release, and their data needs these tokens.
    helm.sh/resource-policy: keep
    {{- if eq $suffix "nodes" }}
    kvstore/generation: {{ quote $generation }}
    kvstore/issued: {{ quote $issued }}
    kvstore/hosts: {{ quote $hosts }}
    {{- end }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
