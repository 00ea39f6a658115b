{{- /*
Refuses changes that would cost the quorum, or never finish. The StatefulSet's controller adds and removes pods at once.
It replaces them from the last to the first, and waits only for those that it has replaced.

The chart decides if it can see the StatefulSet, and the API server otherwise. So the facts are gathered twice, in this
language and in CEL, but the rules exist once: the first whose facts all hold refuses the change.
*/}}
{{- define "pando.rules" -}}
- when: [serving, runs, cutsOff]
  message: >-
    members with and without TLS, or with different cluster domains, cannot work together: make this change with
    replicas=0, which stops the ensemble, and then set replicas=<pods>
- when: [stopped, fewerVoters]
  message: a stopped ensemble cannot drop voters, so start it with members=<voters> first
- when: [otherVoters, otherPods, "!repairs"]
  message: change members first, with replicas=<pods>, and change replicas when that rollout has finished
- when: [runs, fewerPods, dropsVoters]
  message: these pods are voters, so lower members first, with replicas=<pods>
- when: [serving, morePods, hasObservers]
  message: the members would not know the new pods, so raise members first, with replicas=<pods>
- when: [runs, fewerPods, reconfig, rolls]
  message: >-
    with reconfigEnabled the voters do not follow the values: run pando members --remove, and then make this change
    with updateStrategy=OnDelete
- when: [runs, otherPods, unsettled, rolls, "!repairs"]
  message: change replicas when the rollout has finished, and all pods have been ready for ten seconds
- when: [runs, restarts, "!serving", "!stopped", "!repairs", "!single"]
  message: >-
    no pod is ready, so a rollout would stop at the first: make this change with replicas=0, and then set
    replicas=<pods>
- when: [runs, restarts, serving, fragile, "!onlyLastIsDown"]
  message: >-
    a pod is not ready, and restarting another would cost the quorum: wait for it, or make this change with
    updateStrategy=OnDelete, delete that pod, and set updateStrategy=RollingUpdate when it is ready
{{- end }}

{{- $name := include "pando.name" . }}
{{- $rules := include "pando.rules" . | fromYamlArray }}
{{- $see := "; see docs/operate/containers.md" }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $old := .metadata.annotations | default dict }}
{{- $new := include "pando.annotations" $ | fromYaml }}
{{- $oldPods := int .spec.replicas }}
{{- $pods := include "pando.replicas" $ | int }}
{{- $oldVoters := dig "pando/members" $oldPods $old | int }}
{{- $voters := int $.Values.members }}
{{- $ready := int .status.readyReplicas }}
{{- $updated := int .status.updatedReplicas }}
{{- $outdated := eq (toString .status.currentRevision) (toString .status.updateRevision)
      | ternary 0 (int .status.currentReplicas) }}
{{- $rolled := eq .spec.updateStrategy.type "RollingUpdate" }}
{{- $rolls := eq (include "pando.strategy" $) "RollingUpdate" }}
{{- /* A pod that is being deleted may still count as ready, but no longer for its revision. */}}
{{- $down := sub $oldPods (ternary (min $ready (add $updated $outdated)) $ready $rolled) }}
{{- $hadTls := false }}
{{- range .spec.template.spec.volumes }}{{ $hadTls = or $hadTls (eq .name "tls") }}{{ end }}
{{- $domain := get $new "pando/domain" }}
{{- $facts := dict
  "serving" (and (gt $ready 0) (gt $oldPods 0))
  "stopped" (eq $oldPods 0)
  "runs" (gt $pods 0)
  "single" (eq $pods 1)
  "rolls" $rolls
  "reconfig" (eq (get $old "pando/reconfig") "true")
  "cutsOff" (or (eq $hadTls (empty $.Values.tls.secret)) (ne (dig "pando/domain" $domain $old) $domain))
  "otherVoters" (ne $voters $oldVoters)
  "fewerVoters" (lt $voters $oldVoters)
  "otherPods" (ne $pods $oldPods)
  "fewerPods" (lt $pods $oldPods)
  "morePods" (gt $pods $oldPods)
  "hasObservers" (gt $pods $voters)
  "dropsVoters" (ternary (lt $pods $voters) (le (mul 2 $pods) $voters) $rolls)
  "repairs" (and (or (eq $ready 0) (eq $oldPods 0)) (gt $pods $oldPods) (ge $voters $oldVoters))
  "unsettled" (or (ne (int .status.observedGeneration) (int .metadata.generation)) (lt $updated $oldPods)
    (and (lt $pods $oldPods) (lt (int .status.availableReplicas) $oldPods)))
  "restarts" (and $rolls
    (or (ne (get $old "pando/template") (get $new "pando/template")) (and (not $rolled) (lt $updated $oldPods))))
  "fragile" (and (gt $down 0) (ge (mul 2 (add1 $down)) (min $oldVoters $oldPods)))
  "onlyLastIsDown" (and $rolled (eq $down 1) (eq $updated 1) (eq (add1 $outdated) $oldPods)) }}
{{- range $rules }}
{{- $holds := true }}
{{- range .when }}{{ $holds = and $holds (ne (get $facts (trimPrefix "!" .)) (hasPrefix "!" .)) }}{{ end }}
{{- if $holds }}
{{- print .message $see | replace "<pods>" (toString $oldPods) | replace "<voters>" (toString $oldVoters) | fail }}
{{- end }}
{{- end }}
{{- end }}

{{- $policy := .Values.admissionPolicy }}
{{- if kindIs "invalid" $policy }}
{{- /* Even an empty list shows that there is a cluster. */}}
{{- $policy = and (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version)
      (not (lookup "v1" "Service" .Release.Namespace "")) }}
{{- end }}
{{- if $policy }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.{{ .Release.Namespace }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [statefulsets]
        resourceNames: [{{ $name }}]
        operations: [UPDATE]
  variables:
    {{- range include "pando.facts" . | fromYamlArray }}
    {{- range $fact, $expression := . }}
    - {name: {{ $fact }}, expression: {{ replace "$" "variables." $expression | quote }}}
    {{- end }}
    {{- end }}
  validations:
    {{- range $rules }}
    - expression: "!({{ regexReplaceAll `\w+` (join " && " .when) "variables.$0" }})"
      reason: Forbidden
      messageExpression: {{ print .message $see | squote | replace "<pods>" "' + string(variables.oldPods) + '"
        | replace "<voters>" "' + string(variables.oldVoters) + '" | quote }}
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.{{ .Release.Namespace }}
spec:
  policyName: {{ $name }}.{{ .Release.Namespace }}
  validationActions: [Deny]
{{- end }}

{{- /* The same facts in CEL, with $ for "variables.". */}}
{{- define "pando.facts" -}}
- old: oldObject.metadata.?annotations.orValue({})
- new: object.metadata.?annotations.orValue({})
- oldPods: int(oldObject.spec.replicas)
- pods: int(object.spec.replicas)
- oldVoters: int($old[?'pando/members'].orValue(string($oldPods)))
- voters: int($new[?'pando/members'].orValue(string($pods)))
- status: oldObject.status
- ready: int($status.?readyReplicas.orValue(0))
- updated: int($status.?updatedReplicas.orValue(0))
- outdated: "$status.?currentRevision == $status.?updateRevision ? 0 : int($status.?currentReplicas.orValue(0))"
- rolled: oldObject.spec.updateStrategy.type == 'RollingUpdate'
- rolls: object.spec.updateStrategy.type == 'RollingUpdate'
- down: "$oldPods - ($rolled ? [$ready, $updated + $outdated].min() : $ready)"
- tls: "[oldObject, object].map(o, o.spec.template.spec.?volumes.orValue([]).exists(v, v.name == 'tls'))"
- serving: $ready > 0 && $oldPods > 0
- stopped: $oldPods == 0
- runs: $pods > 0
- single: $pods == 1
- reconfig: $old[?'pando/reconfig'].orValue('') == 'true'
- cutsOff: $tls[0] != $tls[1] ||
    'pando/domain' in $old && 'pando/domain' in $new && $old['pando/domain'] != $new['pando/domain']
- otherVoters: $voters != $oldVoters
- fewerVoters: $voters < $oldVoters
- otherPods: $pods != $oldPods
- fewerPods: $pods < $oldPods
- morePods: $pods > $oldPods
- hasObservers: $pods > $voters
- dropsVoters: "$rolls ? $pods < $voters : 2 * $pods <= $voters"
- repairs: ($ready == 0 || $oldPods == 0) && $pods > $oldPods && $voters >= $oldVoters
- unsettled: $status.?observedGeneration.orValue(0) != oldObject.metadata.generation || $updated < $oldPods ||
    $pods < $oldPods && $status.?availableReplicas.orValue(0) < $oldPods
- restarts: $rolls && (object.spec.template != oldObject.spec.template || !$rolled && $updated < $oldPods)
- fragile: $down > 0 && 2 * ($down + 1) >= [$oldVoters, $oldPods].min()
- onlyLastIsDown: $rolled && $down == 1 && $updated == 1 && $outdated + 1 == $oldPods
{{- end }}
