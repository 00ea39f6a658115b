# A copy of the settings, for jobs such as the import. Editing it does not affect the members.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pando.name" . }}
data:
  {{- include "pando.variables" . | nindent 2 }}
