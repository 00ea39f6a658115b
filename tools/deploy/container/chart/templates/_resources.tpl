{{/* A quantity such as 100Mi or 10m, as a number. */}}
{{- define "pando.amount" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 }}
{{- $unit := regexFind "[a-zA-Z]+$" (toString .) }}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) }}
{{- end }}

{{/* The resources of a pod that is no member. Takes the root and its own needs, and raises them to any LimitRange. */}}
{{- define "pando.helperResources" -}}
{{- $root := first . }}
{{- $own := last . }}
{{- if not $root.Values.helperResources }}
{{- range (lookup "v1" "LimitRange" $root.Release.Namespace "").items }}
{{- range $rule := .spec.limits }}
{{- range $kind := list "cpu" "memory" }}
{{- $least := dig "min" $kind "0" $rule }}
{{- range $side := values $own }}
{{- with get $side $kind }}
{{- if lt (include "pando.amount" . | float64) (include "pando.amount" $least | float64) }}
{{- $_ := set $side $kind $least }}
{{- end }}
{{- end }}
{{- end }}
{{- if dig "maxLimitRequestRatio" $kind "" $rule }}
{{- $both := get $own.limits $kind | default (get $own.requests $kind) }}
{{- range values $own }}{{ $_ := set . $kind $both }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}
resources: {{ $root.Values.helperResources | default $own | toJson }}
{{- end }}

{{/* For a pod that runs beside the members, within what a quota has left. That may demand a limit for the CPU too. */}}
{{- define "pando.smallResources" -}}
{{- $limits := mergeOverwrite (.Values.resources.limits | default dict | deepCopy) (dict "memory" "64Mi") }}
{{- if $limits.cpu }}{{ $_ := set $limits "cpu" "100m" }}{{ end }}
{{- include "pando.helperResources" (list . (dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" $limits)) }}
{{- end }}
