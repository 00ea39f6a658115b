apiVersion: v1
kind: Service
metadata:
  name: {{ include "pando.name" . }}-peers
spec:
  clusterIP: None
  # No member is ready before it has found the others.
  publishNotReadyAddresses: true
  selector:
    {{ include "pando.label" . }}
  ports:
    - {name: peer, port: 2888, targetPort: peer}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pando.name" . }}
spec:
  selector:
    {{ include "pando.label" . }}
  ports:
    {{- range $name, $port := include "pando.ports" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
{{- range include "pando.servers" . | int | until }}
---
# This address outlives the pod, so no cached DNS record leads to a former pod, or to somebody else's.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pando.name" $ }}-member-{{ . }}
  annotations:
    # It must stay if the change that removes its member is refused.
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "pando.name" $ }}-{{ . }}
  ports:
    - {name: peer, port: 2888, targetPort: peer}
    {{- range $name, $port := include "pando.ports" $ | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "pando.name" . }}
spec:
  podSelector:
    matchLabels:
      {{ include "pando.label" . }}
  policyTypes: [Ingress]
  ingress:
    # Without TLS, whoever reaches the peer port can impersonate a member.
    - ports: [{port: peer}]
      from:
        - podSelector:
            matchLabels:
              {{ include "pando.label" . }}
    - ports:
        {{- range $name, $port := include "pando.ports" . | fromYaml }}
        - port: {{ $name }}
        {{- end }}
