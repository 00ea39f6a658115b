{{- $closes := and .Values.accounts.required .Values.accounts.superUser .Values.accounts.superUserSecret }}
{{- if or .Values.accounts.passwordSecret $closes }}
{{- /* It keeps running, because nothing tells the chart when the Secret changes. */}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pando.name" . }}-accounts
spec:
  # It starts again after a restore, which may have brought old passwords back.
  replicas: {{ include "pando.replicas" . | int | min 1 }}
  selector:
    matchLabels:
      {{ include "pando.label" . }}-accounts
  template:
    metadata:
      labels:
        {{ include "pando.label" . }}-accounts
    spec:
      terminationGracePeriodSeconds: 1
      {{- include "pando.pod" . | nindent 6 }}
      containers:
        - name: accounts
          {{- include "pando.container" . | nindent 10 }}
          args:
            - bash
            - -ec
            - |
              shopt -s nullglob
              declare -A applied
              pando() { command pando --linearizable --timeout 1h "$@"; }
              {{- if $closes }}
              # A tree with data or accounts may have clients that roles would shut out, unless it has required logins
              # from its creation. A majority of the members began it, and so one that is up knows.
              began_with_logins() {
                for host in {{ range include "pando.servers" . | int | until }} {{- printf (include "pando.host" $) . }} {{ end }}; do
                  timeout 10 bash -c 'exec 3<>/dev/tcp/$0/8080 &&
                    printf "GET /commands/dirs HTTP/1.0\r\nHost: $0\r\n\r\n" >&3 && cat <&3' "$host" |
                    grep -q began_with_logins && return
                done
              }
              # Once there are roles, the mode is the administrators' to choose.
              internal=$(pando ls /zookeeper)
              accounts=$(pando user list)
              contents=$(pando ls /)
              if ! grep -qx access <<<"$internal" && { [ "$accounts$contents" = zookeeper ] || began_with_logins; }; then
                pando access close --force
              fi
              {{- end }}
              # Status 4: it exists. Status 2: the name is not one for a role.
              add() {
                local mode status=2
                mode=$(pando access mode) || return
                if [[ $mode = *enforce* ]]; then pando team add --file "$2" -- "$1" && return || status=$?; fi
                [[ $status = [24] ]] && pando user add --file "$2" -- "$1"
              }
              while true; do
                failed=
                for file in /passwords/*; do
                  name=${file##*/}
                  password=$(<"$file")
                  [[ ${applied[$name]-} != "=$password" ]] || continue
                  # Setting the password that an account has revokes nothing.
                  if report=$(add "$name" "$file" 2>&1) ||
                    { [ $? = 4 ] && report=$(pando user passwd --file "$file" -- "$name" 2>&1); }; then
                    applied[$name]="=$password"
                    echo "$name has the password in the Secret"
                  else
                    failed=yes
                  fi
                  [ -z "$report" ] || echo "$name: $report"
                done
                # The pod's status then shows the failure.
                [ -z "$failed" ] || exit 1
                sleep 5
              done
          env:
            - {name: PANDO_SERVERS, value: {{ include "pando.name" . }}}
            - {name: PANDO_TLS_NAME, value: {{ printf (include "pando.host" .) 0 }}}
            - {name: PANDO_CA, value: /admin/ca.crt}
            - {name: PANDO_CERT, value: /admin/tls.crt}
            - {name: PANDO_KEY, value: /admin/tls.key}
          {{- $needs := dict "requests" (dict "cpu" "100m" "memory" "64Mi") "limits" (dict "memory" "64Mi") }}
          {{- include "pando.helperResources" (list . $needs) | nindent 10 }}
          volumeMounts:
            - {name: admin, mountPath: /admin, readOnly: true}
            {{- if .Values.accounts.passwordSecret }}
            - {name: passwords, mountPath: /passwords, readOnly: true}
            {{- end }}
      volumes:
        - name: admin
          secret: {secretName: {{ quote .Values.accounts.superUserSecret }}, defaultMode: 0440}
        {{- with .Values.accounts.passwordSecret }}
        - name: passwords
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
{{- end }}
