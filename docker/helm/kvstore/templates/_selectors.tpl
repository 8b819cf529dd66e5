{{/*
The label that tells a store's pods from those of other stores in its release. A StatefulSet cannot change it, and the
chart of 0.3 always used "node". So the first store of a release has "node", and any other has its own.

A subchart cannot see its siblings' values, but all of them share .Release, where each records its choice.
*/}}
{{- define "kvstore.component" -}}
{{- $name := include "kvstore.name" . -}}
{{- $chart := dir .Template.BasePath -}}
{{- $stores := get .Release "kvstores" | default dict -}}
{{- $_ := set .Release "kvstores" $stores -}}
{{- if not (hasKey $stores $name) -}}
  {{- $own := .Values.ownSelector -}}
  {{- $store := dict "chart" $chart "isUncertain" false "isNew" false -}}
  {{- if include "kvstore.seesCluster" . -}}
    {{- $own = or (eq (toString $own) "true") (not (empty $stores)) (not (empty (include "kvstore.siblings" .))) -}}
  {{- else if kindIs "invalid" $own -}}
    {{- $own = not (empty $stores) -}}
    {{- /* A rendering that generates a new CA cannot be meant for existing stores. Any other can. */ -}}
    {{- $isNew := and .Values.security.enabled .Values.security.generate .Release.IsInstall (not (kindIs "bool" .Values.firstInstall)) -}}
    {{- $_ := set (set $store "isUncertain" (not $isNew)) "isNew" $isNew -}}
  {{- else if .Values.firstInstall -}}
    {{- $_ := set $store "isNew" true -}}
  {{- end -}}
  {{- $new := ternary (print $name "-node") "node" (eq (toString $own) "true") -}}
  {{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- $_ := set $store "component" (dig "spec" "selector" "matchLabels" "app.kubernetes.io/component" $new $existing) -}}
  {{- $_ := set $stores $name $store -}}
{{- end -}}
{{- $store := get $stores $name -}}
{{- if ne $store.chart $chart -}}
  {{- fail (printf "The subcharts %s and %s both name their pods %s. Give each its own nameOverride" (base $store.chart) (base $chart) $name) -}}
{{- end -}}
{{- range $stores -}}
  {{- if and .isUncertain (gt (len $stores) 1) -}}
    {{- fail (printf "Set ownSelector for the subchart %s: false if its StatefulSet exists and selects component=node, and true otherwise" (base .chart)) -}}
  {{- end -}}
  {{- if and (ne .chart $chart) (eq .component $store.component) (or .isNew $store.isNew) -}}
    {{- fail (printf "Set ownSelector=true for the new subchart %s, or it would select another store's pods" (base (ternary .chart $chart .isNew))) -}}
  {{- end -}}
{{- end -}}
{{- $store.component -}}
{{- end -}}

{{/* The component labels of the release's other existing stores, each followed by a space. */}}
{{- define "kvstore.siblings" -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $labels := dig "spec" "selector" "matchLabels" dict . -}}
  {{- $isStore := and (eq (get $labels "app.kubernetes.io/name") "kvstore") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) -}}
  {{- if and $isStore (ne .metadata.name (include "kvstore.name" $)) }}{{ get $labels "app.kubernetes.io/component" }} {{ end -}}
{{- end -}}
{{- end -}}

{{- define "kvstore.statefulSetSelector" -}}
app.kubernetes.io/name: kvstore
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: {{ include "kvstore.component" . }}
{{- end -}}

{{/*
What everything but the StatefulSet selects. Stores that the chart of 0.3 installed in one release share the labels above,
so this adds the name. Pods without that label would drop out of the Services, and lose each other's addresses.
*/}}
{{- define "kvstore.selector" -}}
{{- $name := include "kvstore.name" . -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- if and .status.replicas (not (hasKey .spec.template.metadata.labels "kvstore/name")) -}}
    {{- fail (printf "The pods of %s are too old for a rolling upgrade. Upgrade to the chart of 0.6.0 first, or stop them all" $name) -}}
  {{- end -}}
{{- end -}}
{{ include "kvstore.statefulSetSelector" . }}
kvstore/name: {{ $name | quote }}
{{- end -}}
