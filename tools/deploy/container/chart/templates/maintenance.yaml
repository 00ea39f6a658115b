{{- if .Values.maintenance }}
{{- $label := print (include "pando.label" .) "-volume" }}
{{- range include "pando.servers" . | int | until }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pando.name" $ }}-volume-{{ . }}
  labels:
    {{ $label }}
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ printf "{%s, pando/volume: '%d'}" $label . }}
  template:
    metadata:
      labels: {{ printf "{%s, pando/volume: '%d'}" $label . }}
    spec:
      {{- include "pando.pod" $ | nindent 6 }}
      {{- /* A claim that is not bound yet gets its volume where this pod runs. */}}
      {{- include "pando.affinity" (list $.Values $label) | nindent 6 }}
      terminationGracePeriodSeconds: 1
      containers:
        - name: pando
          {{- include "pando.container" $ | nindent 10 }}
          args: [sleep, infinity]
          env:
            - {name: ZOO_MY_ID, value: {{ quote . }}}
            {{- include "pando.env" $ | nindent 12 }}
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $.Values.tls.secret }}
            - {{ include "pando.tlsMount" $ }}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ include "pando.name" $ }}-{{ . }}}
        {{- if $.Values.tls.secret }}
        - {{ include "pando.tlsVolume" $ }}
        {{- end }}
{{- end }}
{{- end }}
