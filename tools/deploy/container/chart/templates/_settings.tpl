{{- define "pando.settings" -}}
# Pods whose volumes are lost must never start a second, empty tree.
db.autocreate: false
# A pod can then listen before its own name is in the DNS.
quorumListenOnAllIPs: true
# A single member must wait for its bootstrap too, and can then grow.
standaloneEnabled: false
logFormat: json
{{- if not (hasKey .Values.settings "backupDir") }}
backupDir: /data/backups
# Few, since they share the volume with the data.
backupRetainCount: 6
{{- end }}
{{- if .Values.tls.secret }}
secureClientPort: 2181
httpsAddress: "*:8443"
sslQuorum: true
ssl.clientAuth: want
{{- range list "ssl" "ssl.quorum" }}
{{ . }}.caFile: /tls/ca.crt
{{ . }}.certFile: /tls/tls.crt
{{ . }}.keyFile: /tls/tls.key
{{- end }}
{{- end }}
{{- with .Values.accounts.superUser }}
X509AuthenticationProvider.superUser: {{ quote . }}
{{- end }}
{{- if .Values.accounts.required }}
enforce.auth.enabled: true
enforce.auth.schemes: user,x509
{{- end }}
{{- range $api, $port := pick (include "pando.ports" . | fromYaml) "etcd" "consul" }}
{{ $api }}Address: "*:{{ $port }}"
{{ $api }}Tls: {{ not (empty $.Values.tls.secret) }}
{{- end }}
{{- $name := include "pando.name" . }}
{{- $hosts := list $name (printf "*.%s-peers" $name) }}
{{- range include "pando.servers" . | int | until }}
{{- $hosts = printf "%s-member-%d" $name . | append $hosts }}
{{- end }}
httpAllowedHosts: {{ join "," $hosts }}
{{- with .Values.clusterDomain }}
{{- range $suffix := list "" ".svc" (print ".svc." .) }}
{{- range $hosts }},{{ . }}.{{ $.Release.Namespace }}{{ $suffix }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A server's variables, except for its id, which is its pod's index. */}}
{{- define "pando.variables" -}}
ZOO_SERVERS: |
  {{- range include "pando.servers" . | int | until }}
  server.{{ . }}={{ printf (include "pando.host" $) . }}:2888:3888
  {{- if ge . (int $.Values.members) }}:observer{{ end }}
  {{- if not $.Values.tls.secret }};2181{{ end }}
  {{- end }}
ZOO_DATA_DIR: /data
ZOO_DATA_LOG_DIR: /data
{{- range $key, $value := mergeOverwrite (include "pando.settings" . | fromYaml) .Values.settings }}
{{- /* toJson, because large numbers would otherwise get an exponent. */}}
{{- $text := ternary $value (toJson $value) (kindIs "string" $value) }}
{{- /* With --reuse-values, Helm cannot remove a value, so an empty one stands for that. */}}
{{- if or $text (not (has $key (list "backupDir" "entryLevel"))) }}
PANDO_CFG_{{ $key | replace "IPs" "Ips" | replace "." "_" | snakecase | upper }}: {{ quote $text }}
{{- end }}
{{- end }}
{{- end }}

{{/* The same for a container's env, where Kubernetes would expand a single dollar sign. */}}
{{- define "pando.env" -}}
{{- $env := list }}
{{- range $name, $value := include "pando.variables" . | fromYaml }}
{{- $env = append $env (dict "name" $name "value" (replace "$" "$$" $value)) }}
{{- end }}
{{- toYaml $env }}
{{- end }}

{{/*
A container that validates the settings of the servers in the variable IDS. pandod only warns of a certificate without
its host. But after a change of names such members would be ready until the last had restarted, and then all cut off.
*/}}
{{- define "pando.validation" -}}
name: check
{{ include "pando.container" . }}
args:
  - bash
  - -ec
  - |
    {{- if .Values.tls.secret }}
    if [[ ! -e /tls/tls.crt && $STATUS_WITHOUT_SECRET ]]; then
      echo "tls.secret names a Secret that does not exist, or has no tls.crt"
      exit "$STATUS_WITHOUT_SECRET"
    fi
    {{- end }}
    for id in $IDS; do
      report=$(ZOO_MY_ID=$id PANDO_CFG_LOG_LEVEL=warn pandod --env --check 2>&1) || { echo "$report"; exit 1; }
      {{- if gt (include "pando.servers" . | int) 1 }}
      if [[ $report == *"does not name the host"* ]]; then
        printf 'the certificate lacks the name {{ include "pando.host" . }}; add it, or change memberNames\n' "$id"
        exit 1
      fi
      {{- end }}
    done
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
