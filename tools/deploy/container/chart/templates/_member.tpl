{{- define "pando.index" -}}
valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
{{- end }}

{{/* A member's pod. Its settings are inline, so a container that restarts keeps them until the rollout reaches it. */}}
{{- define "pando.member" -}}
metadata:
  annotations:
    {{- $own := dict "kubectl.kubernetes.io/default-container" "pando" }}
    {{- mergeOverwrite $own (.Values.podAnnotations | default dict) | toYaml | nindent 4 }}
  labels:
    {{ include "pando.label" . }}
spec:
  {{- include "pando.pod" . | nindent 2 }}
  terminationGracePeriodSeconds: 60
  {{- include "pando.affinity" (list .Values (include "pando.label" .)) | nindent 2 }}
  containers:
    - name: pando
      {{- include "pando.container" . | nindent 6 }}
      env:
        - name: ZOO_MY_ID
          {{ include "pando.index" . }}
        {{- include "pando.env" . | nindent 8 }}
        {{- if .Values.tls.secret }}
        # For the command pando, under kubectl exec.
        - {name: PANDO_CA, value: /tls/ca.crt}
        - {name: PANDO_TLS_NAME, value: {{ printf (include "pando.host" .) 0 }}}
        {{- end }}
      ports:
        - {name: peer, containerPort: 2888}
        {{- range $name, $port := include "pando.ports" . | fromYaml }}
        - {name: {{ $name }}, containerPort: {{ $port }}}
        {{- end }}
      # Until kube-proxy has seen the deletion, it sends clients here, and a connection to a pod that is gone hangs.
      lifecycle:
        preStop: {exec: {command: [sleep, "5"]}}
      # Up to ten minutes for loading a large tree.
      startupProbe:
        httpGet: {path: /livez, port: monitoring}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 300
      # /livez does not depend on a quorum, whose loss no restart would cure.
      livenessProbe:
        httpGet: {path: /livez, port: monitoring}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: monitoring}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 3
      # pandod derives its memory budget from this limit when it starts.
      resizePolicy:
        - {resourceName: memory, restartPolicy: RestartContainer}
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /data}
  {{- if .Values.tls.secret }}
        - {{ include "pando.tlsMount" . }}
  {{- end }}
  {{- if or .Values.bootstrap .Values.tls.secret }}
  initContainers:
  {{- end }}
  {{- if .Values.bootstrap }}
    - {{ include "pando.initializer" . | indent 6 | trim }}
  {{- end }}
  {{- if .Values.tls.secret }}
    - {{ include "pando.validation" . | indent 6 | trim }}
      env:
        - name: IDS
          {{ include "pando.index" . }}
        {{- include "pando.env" . | nindent 8 }}
      resources: {{ toJson .Values.resources }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {{ include "pando.tlsMount" . }}
  volumes:
    - {{ include "pando.tlsVolume" . }}
  {{- end }}
{{- end }}

{{/* What the next change is compared with. */}}
{{- define "pando.annotations" -}}
pando/members: {{ quote .Values.members }}
pando/domain: {{ quote .Values.clusterDomain }}
pando/reconfig: {{ get .Values.settings "reconfigEnabled" | toString | regexMatch "^(?i:true|yes|on|1)$" | quote }}
pando/template: {{ include "pando.member" . | sha256sum | trunc 16 | quote }}
{{- end }}
