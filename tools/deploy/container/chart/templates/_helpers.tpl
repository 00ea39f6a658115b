{{- define "pando.name" -}}
{{ .Release.Name }}{{ if not (contains "pando" .Release.Name) }}-pando{{ end }}
{{- end }}

{{- define "pando.label" -}}
app.kubernetes.io/name: {{ include "pando.name" . }}
{{- end }}

{{- define "pando.replicas" -}}
{{ if .Values.maintenance }}0
{{- else }}{{ ternary .Values.members .Values.replicas (kindIs "invalid" .Values.replicas) }}{{ end }}
{{- end }}

{{/* The number of server lines: voters and observers. */}}
{{- define "pando.servers" -}}
{{ max .Values.members (.Values.replicas | default 0) }}
{{- end }}

{{/* --reuse-values brings no defaults for values that the installed chart lacked. */}}
{{- define "pando.strategy" -}}
{{ .Values.updateStrategy | default "RollingUpdate" }}
{{- end }}

{{/* The host in a server line, as a format for the server's id. */}}
{{- define "pando.host" -}}
{{- $name := include "pando.name" . }}
{{- if eq (.Values.memberNames | default (empty .Values.tls.secret | ternary "services" "pods")) "services" }}
{{- $name }}-member-%d
{{- else }}
{{- $name }}-%d.{{ $name }}-peers
{{- end }}
{{- with .Values.clusterDomain }}.{{ $.Release.Namespace }}.svc.{{ . }}{{ end }}
{{- end }}

{{/* All ports but the members' own. */}}
{{- define "pando.ports" -}}
client: 2181
monitoring: 8080
{{ if .Values.tls.secret }}https: 8443{{ end }}
{{ if .Values.etcd }}etcd: 2379{{ end }}
{{ if .Values.consul }}consul: 8500{{ end }}
{{- end }}

{{/* What all pods share. It meets the Pod Security level "restricted". */}}
{{- define "pando.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- if ne (toString .Values.userId) "auto" }}
  {{- range list "runAsUser" "runAsGroup" "fsGroup" }}
  {{ . }}: {{ $.Values.userId | default 1000 | int64 }}
  {{- end }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "pando.container" -}}
{{- /* Flux appends a plus sign and a commit to the version. */}}
{{- $tag := .Values.image.tag | default (splitList "+" .Chart.Version | first) -}}
image: {{ printf "%s:%s" .Values.image.repository $tag | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* Empty under helm template and Argo CD. With a cluster, even an empty list is an object. */}}
{{- define "pando.seesCluster" -}}
{{ if lookup "v1" "Service" .Release.Namespace "" }}yes{{ end }}
{{- end }}

{{/* The names of the members' claims that exist, each after a space. */}}
{{- define "pando.claims" -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" (include "pando.name" $)) .metadata.name }} {{ .metadata.name }}{{ end }}
{{- end }}
{{- end }}

{{/* A StatefulSet's claims cannot change, and older charts ignored global.storageClass. */}}
{{- define "pando.storageClass" -}}
{{- $class := and (not .Values.storage.ignoreGlobalClass) (.Values.global | default dict).storageClass }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "pando.name" .) }}
{{- $class = and $class (first .spec.volumeClaimTemplates).spec.storageClassName }}
{{- end }}
{{- .Values.storage.className | default $class | default "" }}
{{- end }}

{{- define "pando.tlsMount" -}}
{name: tls, mountPath: /tls, readOnly: true}
{{- end }}

{{- define "pando.tlsVolume" -}}
{name: tls, secret: {secretName: {{ quote .Values.tls.secret }}, defaultMode: 0440}}
{{- end }}

{{/* Spreads the pods that have a label. Takes the values and the label. */}}
{{- define "pando.affinity" -}}
affinity:
  podAntiAffinity:
    {{- if (first .).onePerNode }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{ last . }}
    {{- end }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels:
              {{ last . }}
{{- end }}
