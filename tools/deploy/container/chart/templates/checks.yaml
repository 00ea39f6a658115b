{{- /* Refuses values that do not fit together, and renders nothing. */}}
{{- with .Values.accounts }}
{{- if and (or .required .superUser .passwordSecret) (not $.Values.tls.secret) }}
{{- fail "accounts need TLS: set tls.secret" }}
{{- end }}
{{- if and .passwordSecret (not (and .superUser .superUserSecret)) }}
{{- fail "only the super user can add accounts: set accounts.superUser and accounts.superUserSecret" }}
{{- end }}
{{- end }}
{{- $restore := lookup "v1" "ConfigMap" .Release.Namespace (print (include "pando.name" .) "-restore") }}
{{- if and .Release.IsUpgrade (include "pando.replicas" . | int) }}
{{- if dig "data" "progress" "" $restore | hasPrefix "replace|" }}
{{- fail "a restore is replacing the data: finish it with manage restore, or make this change with maintenance=true" }}
{{- end }}
{{- end }}
