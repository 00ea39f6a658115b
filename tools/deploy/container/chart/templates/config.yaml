# A copy of the settings, for jobs such as the import. Editing it does not affect the members.
{{- /* Pods of chart 0.5.0 also need it to restart their containers, until the rollout has replaced them. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pando.name" . }}
data:
  {{- include "pando.variables" . | nindent 2 }}
