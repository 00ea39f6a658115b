{{- /*
With bootstrap=true, a new volume gets the file initialize while a ConfigMap permits it. Only an install that sees the
cluster, and none of the release's claims, creates that permit. It is withdrawn as soon as the ensemble serves, so that
lost volumes start no second tree, and has a deadline in case Helm is interrupted. It is a hook, which neither a
rollback nor a correction of drift brings back, and which outlasts the upgrade that corrects a failed install.
*/}}
{{- define "pando.initializer" -}}
name: bootstrap
{{ include "pando.container" . }}
args:
  - bash
  - -ec
  - if ((EPOCHSECONDS < ${DEADLINE:-0})) && [[ ! -e /data/lock && ! -e /data/log ]]; then touch /data/initialize; fi
env:
  - name: DEADLINE
    valueFrom: {configMapKeyRef: {name: {{ include "pando.name" . }}-bootstrap, key: deadline, optional: true}}
resources: {{ toJson .Values.resources }}
volumeMounts:
  - {name: data, mountPath: /data}
{{- end }}

{{/* Not empty if there is to be a permit. */}}
{{- define "pando.bootstraps" -}}
{{- $name := include "pando.name" . }}
{{- $may := and .Values.bootstrap (not .Values.maintenance) (include "pando.seesCluster" .) }}
{{- if and $may .Release.IsInstall }}
{{- $may = not (include "pando.claims" .) }}
{{- else if $may }}
{{- $permit := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap") }}
{{- $may = lt (now | unixEpoch | int64) (dig "data" "deadline" 0 $permit | int64) }}
{{- end }}
{{- if $may }}yes{{ end }}
{{- end }}

{{- $name := include "pando.name" . }}
{{- $bootstraps := include "pando.bootstraps" . }}
{{- $waits := and $bootstraps (include "pando.replicas" . | int) }}
{{- if and $bootstraps .Release.IsInstall }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  annotations:
    helm.sh/hook: pre-install
data:
  deadline: {{ now | dateModify "30m" | unixEpoch | quote }}
{{- end }}
{{- if $waits }}
---
# Without --wait, Helm would withdraw the permit before the pods have seen it.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-await-quorum
  labels:
    # A mesh's proxy would accept the connection, and never exit.
    sidecar.istio.io/inject: "false"
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 1800
  terminationGracePeriodSeconds: 1
  {{- include "pando.pod" . | nindent 2 }}
  containers:
    - name: wait
      {{- include "pando.container" . | nindent 6 }}
      # The service leads only to ready pods.
      args: [bash, -c, "until (: </dev/tcp/{{ $name }}/8080); do sleep 1; done"]
      {{- include "pando.smallResources" . | nindent 6 }}
{{- end }}
{{- if or $bootstraps (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap")) }}
---
# Withdraws the permit, by taking its place and being deleted.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  annotations:
    helm.sh/hook: pre-delete
      {{- if $waits }},post-install,post-upgrade{{ else if not $bootstraps }},pre-install,pre-upgrade{{ end }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
