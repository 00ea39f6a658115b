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
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "pando.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.Version) | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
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
