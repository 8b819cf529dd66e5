{{- if and .Values.security.enabled .Values.security.generate }}
{{- $name := include "kvstore.name" . }}
{{- if and (kindIs "bool" .Values.firstInstall) (not (include "kvstore.seesCluster" .)) }}
  {{- fail "Each rendering would replace the CA and the tokens. Create the Secrets once and set security.generate to false, as in docs/kubernetes.md" }}
{{- end }}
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
{{- /* This is the stored form of the permission `metrics`. */}}
{{- $metrics := dict "rights" "read" "prefix" "\x00metrics" }}
{{- range $user, $scope := dict "admin" (dict "rights" "admin") "metrics" $metrics }}
  {{- $token := dig "data" "token" "" (get $stored $user) | b64dec }}
  {{- /* An install without hooks creates no tokens, and the next upgrade completes it. */}}
  {{- if and (not $token) $stored.nodes (or $.Release.IsInstall (not (include "kvstore.needsBootstrap" $))) }}
    {{- fail (printf "The Secret %s-%s has no token. Create it again with a token that has %s permission" $name $user $user) }}
  {{- end }}
  {{- $token = $token | default (printf "%s.%s" $user (randBytes 32 | sha256sum)) }}
  {{- if ne (dig "data" "ca.crt" "" (get $stored $user)) (b64enc $ca.Cert) }}
    {{- $_ := set $tokens $user (dict "token" (b64enc $token) "ca.crt" (b64enc $ca.Cert)) }}
  {{- end }}
  {{- $entries = append $entries (merge (dict "name" $user "sha256" (sha256sum $token)) $scope) }}
{{- end }}
{{- /* Each pod replaces these hashes with those of the current tokens. */}}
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
    argocd.argoproj.io/sync-options: Prune=false
    {{- if and (hasKey $tokens $suffix) (include "kvstore.seesCluster" $) }}
    # A hook is not part of the release, so a rollback cannot bring back a revoked token.
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-2"
    {{- end }}
    {{- if eq $suffix "nodes" }}
    kvstore/generation: {{ quote $generation }}
    kvstore/issued: {{ quote $issued }}
    kvstore/hosts: {{ quote $hosts }}
    {{- end }}
{{- /* A rollback to a revision without this field would fail, so an existing Secret does not get it. */}}
{{- if and (eq $suffix "ca") (or (not $stored.ca) $stored.ca.immutable) }}
immutable: true
{{- end }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
