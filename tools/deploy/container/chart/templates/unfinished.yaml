{{- /*
A ConfigMap records that an install has begun, and goes when that or an upgrade succeeds. As a hook it outlasts an
uninstall, like the claims. Those disable the bootstrap, so the next install would wait in vain if they are empty. Only
the administrator knows whether they are, and whether a tree was ever served from them.
*/}}
{{- $record := print (include "pando.name" .) "-unfinished" }}
{{- $exists := lookup "v1" "ConfigMap" .Release.Namespace $record }}
{{- $begins := and .Release.IsInstall (include "pando.seesCluster" .) }}
{{- with and $begins $exists .Values.bootstrap (include "pando.claims" .) }}
{{- printf `the last install did not finish, and the claims that it has left disable the bootstrap.
If this ensemble has never served, delete them, and install again:
  kubectl -n %s delete pvc%s
Otherwise install without bootstrap=true, which keeps their data` $.Release.Namespace . | fail }}
{{- end }}
{{- if $begins }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $record }}
  annotations:
    helm.sh/hook: pre-install
{{- end }}
{{- if or $begins $exists }}
---
# Removes the record, by taking its place and being deleted.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $record }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
