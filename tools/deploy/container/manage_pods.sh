# For the script manage: stops and starts the members, and runs an idle "volume pod" on a stopped member's volume.
# That takes only kubectl, so no state of Helm's can keep the ensemble stopped.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # it shares variables with manage
LABEL=app.kubernetes.io/name
# Marks the volume pods that a run of this script has created, as opposed to those of the value maintenance.
RUN_LABEL=pando/run
POD_PATIENCE_S=300

# list_pods SELECTOR: prints each pod's name, and ready, running, restarting, terminating, or else why it does not run.
list_pods() {
	local line='{.metadata.name}|{.metadata.deletionTimestamp}|{.status.phase}|{.status..waiting.reason}|'
	line+='{.status.conditions[?(@.type=="Ready")].status}{"\n"}'
	kubectl get pods -l "$1" -o "jsonpath={range .items[*]}$line{end}" | awk -F '|' '
		{ print $1, $2 ? "terminating" : $5 == "True" ? "ready" : $3 != "Running" ? ($4 ? $4 : $3) : \
			$4 ? "restarting" : "running" }'
}

# state_in LIST POD: empty if it does not exist.
state_in() { sed -n "s/^$2 //p" <<<"$1"; }

started_members() { list_pods "$LABEL=$name" | sed -nE 's/ (ready|running)$//p'; }

# The StatefulSet's field managers, one on each line: NAME|SUBRESOURCE|{} if it has applied the whole object.
field_managers() {
	kubectl get "statefulset/$name" --show-managed-fields -o 'jsonpath={range .metadata.managedFields[*]}'\
'{.manager}|{.subresource}|{.fieldsV1.f:spec.f:serviceName}{"\n"}{end}'
}

# Prints who has applied the StatefulSet, unless that is a tool that is known to act only when somebody runs it.
# Argo CD and Flux own only the fields that they have changed, if they have taken over from Helm.
find_reconciler() {
	field_managers | sed -nE '/^(helm[0-9]*|helm\.exe|(kubectl|terraform|pulumi)[^|]*)\|/d; s/\|\|\{\}$//p
		s/^(argocd[^|]*|helm-controller)\|.*/\1/p' | sort -u | paste -sd,
}

# Scaling can make kubectl the owner of the field, which Helm 4 would then refuse to change.
scale_members() {
	local index entry
	kubectl scale "statefulset/$name" --replicas "$1" >/dev/null || exit 1
	# The controller's updates of the status can reorder the entries.
	for _ in {1..10}; do
		index=$(field_managers | sed -n '/^kubectl[^|]*|scale|/=' | tail -n 1)
		[ -n "$index" ] || return 0
		entry=/metadata/managedFields/$((index - 1))
		kubectl patch "statefulset/$name" --type json &>"$work/error" \
			-p "[{op: test, path: $entry/subresource, value: scale}, {op: remove, path: $entry}]" || true
	done
	die "cannot give the number of replicas back to Helm: $(<"$work/error")"
}

warn_if_values_stop() {
	! helm get values "$release" 2>/dev/null | grep -qx 'replicas: 0' ||
		say "The values still say replicas=0. Change that, or Helm's next upgrade stops the members."
}

# Empty members must not bootstrap when they start again.
scale_to_zero() {
	kubectl delete --ignore-not-found "configmap/$name-bootstrap" >/dev/null
	scale_members 0
}

# ---- The value maintenance ----

maintenance_deployments() { kubectl get deploy -l "$LABEL=$name-volume" -o name; }

is_in_maintenance() {
	local replicas volumes
	replicas=$(field "statefulset/$name" .spec.replicas) && volumes=$(maintenance_deployments) || exit 1
	if [ "$1" = true ]; then [ "$replicas" = 0 ] && [ -n "$volumes" ]; else [ "$replicas" != 0 ]; fi
}

# ask_for_maintenance true|false. A run whose terminal is gone must not lie in wait for that.
ask_for_maintenance() {
	! is_in_maintenance "$1" || return 0
	end_on_hang_up
	[ -z "$reconciler" ] || say "$reconciler manages $name, and would undo a change that kubectl makes."
	echo "Set maintenance=$1 with the tool that installed the chart. Waiting for that."
	until is_in_maintenance "$1"; do sleep 2; done
	outlive_hang_up
}

# ---- Volume pods ----

# Amends the object on its input with a strategic merge patch.
amend() { kubectl patch --local -f - -o json -p "$1"; }

# What the service owns goes with the release.
owners() { say "ownerReferences: [{apiVersion: v1, kind: Service, name: '$name', uid: '$service_uid'}]"; }

# member_pod POD: that pod as the StatefulSet would create it now, under another name.
member_pod() {
	field "statefulset/$name" .spec.template | sed '1s/^{/{"apiVersion": "v1", "kind": "Pod", /' |
		amend "metadata: {name: '$name-volume-${1##*-}-$run'}
spec: {volumes: [{name: data, persistentVolumeClaim: {claimName: 'data-$1'}}]}"
}

# volume_pod POD. With another label it is in no service, and is spread over the nodes as the members are.
volume_pod() {
	member_pod "$1" | sed "s|\"$LABEL\": \"$name\"|\"$LABEL\": \"$name-volume\"|" |
		amend "metadata: {$(owners), labels: {pando/volume: '${1##*-}', $RUN_LABEL: '$run'}}
spec: {terminationGracePeriodSeconds: 1, initContainers: null, containers: [{name: pando, args: [sleep, infinity],
  env: [{name: ZOO_MY_ID, value: '${1##*-}', valueFrom: null}],
  ports: null, lifecycle: null, startupProbe: null, livenessProbe: null, readinessProbe: null}]}"
}

# Prints the quotas on pods that are exceeded already. Under such a one, a pod that is deleted cannot be replaced.
overdrawn_quotas() {
	kubectl get quota -o 'go-template={{range $q := .items}}{{range $key, $used := .status.used}}'\
'{{$q.metadata.name}} {{$key}} {{$used}} {{index $q.status.hard $key}}{{"\n"}}{{end}}{{end}}' | awk '
		function amount(text, unit) {
			unit = text
			sub(/^[0-9.]+/, "", unit)
			if (unit == "" || unit == "m") return text / (unit == "m" ? 1000 : 1)
			return text * (unit ~ /i$/ ? 1024 : 1000) ^ index("KMGTPE", toupper(substr(unit, 1, 1)))
		}
		$2 ~ /(pods|cpu|memory|ephemeral-storage)$/ && amount($3) > amount($4) { print $1 }'
}

# require_admission member_pod|volume_pod POD. Quotas are the last to judge a pod, and this one takes the place of
# another of its size.
require_admission() {
	local report overdrawn
	! report=$("$1" "$2" | kubectl create --dry-run=server -f - 2>&1) || return 0
	[[ $report != *"exceeded quota"* ]] || ! overdrawn=$(overdrawn_quotas) || [ -n "$overdrawn" ] || return 0
	die "the cluster would not admit the ${1/_/ } for $2: $report"
}

remove_volume_pods() { kubectl delete pod --wait=false -l "$LABEL=$name-volume,$RUN_LABEL" >/dev/null; }

# await_none SELECTOR: returns 1, and sets `remaining` to one of these pods, if they do not go.
await_none() {
	local end=$((SECONDS + POD_PATIENCE_S))
	while remaining=$(list_pods "$1") || exit 1; [ -n "$remaining" ]; do
		remaining=${remaining%% *}
		((SECONDS < end)) || return 1
		sleep 1
	done
}

# create_volume_pod POD. A quota notices only after a while that the member has gone.
create_volume_pod() {
	local report end=$((SECONDS + 60))
	until report=$(volume_pod "$1" | kubectl create -f - 2>&1); do
		[[ $report == *quota* && $SECONDS -lt $end ]] || die "cannot create the volume pod for $1: $report"
		sleep 1
	done
}

# await_volume_pod POD SELECTOR: prints its name. Returns 1 if it does not start.
await_volume_pod() {
	local end=$((SECONDS + POD_PATIENCE_S))
	until list_pods "$LABEL=$name-volume,pando/volume=${1##*-},$2" | sed -n 's/ ready$//p' | grep -m 1 .; do
		((SECONDS < end)) || return 1
		sleep 1
	done
}
