{{- define "pando.preflight" -}}
restartPolicy: Never
{{ include "pando.pod" . }}
containers:
  - {{ include "pando.validation" . | indent 4 | trim }}
    env:
      - {name: IDS, value: {{ include "pando.servers" . | int | until | join " " | quote }}}
      {{- include "pando.env" . | nindent 6 }}
    resources:
      requests: {cpu: 10m, memory: 16Mi}
      limits: {{ .Values.resources.limits | default dict | toJson }}
    volumeMounts:
      - {name: data, mountPath: /data}
      {{- if .Values.tls.secret }}
      - {{ include "pando.tlsMount" . }}
      {{- end }}
volumes:
  - {name: data, emptyDir: {}}
  {{- if .Values.tls.secret }}
  - {{ include "pando.tlsVolume" . }}
  {{- end }}
{{- end }}

{{- if include "pando.replicas" . | int }}
# Tries the new image, settings and certificate before any member is stopped for them.
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* kubectl apply cannot change a Job, so each has a name of its own. */}}
  name: {{ include "pando.name" . | trunc 48 }}-check-{{ include "pando.preflight" . | sha256sum | trunc 8 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    spec:
      {{- include "pando.preflight" . | nindent 6 }}
{{- end }}
