# The commands of the script manage that change the release's values. The chart's guard decides what is safe.
# shellcheck shell=bash disable=SC2154 # it shares variables with manage
# Helm's own timeout, for each of two hooks.
HELM_PATIENCE_S=600
# The values that are text, even if they look like a number or a boolean.
TEXT_KEYS='image\.[^=]*|(podAnnotations|nodeSelector)\.[^=]*|tolerations[^=]*\.(key|value)|[^=]*([sS]ecret|lassName)'

# metadata KEY: empty if there is no release.
metadata() { { helm get metadata "$release" 2>/dev/null || true; } | sed -n "s/^$1: //p"; }

# Whether set_values would change only values, and not the chart's version too.
is_own_release() { [ "$(metadata VERSION)" = "$(sed -n 's/^version: //p' "$here/chart/Chart.yaml")" ]; }

require_own_release() {
	is_own_release || die "Helm has no release $release of the chart $here/chart in the namespace $namespace." \
		"Check -n and --release, or use the script of the version that is installed"
}

# Nothing records whether the Helm that began an operation still runs.
await_helm() {
	local end=$((SECONDS + HELM_PATIENCE_S))
	[[ $(metadata STATUS) == pending-* ]] || return 0
	say "Waiting for an earlier operation of Helm to end. If that Helm was killed, remove its record:"
	say "  kubectl -n $namespace delete secret -l 'owner=helm,name=$release,status=$(metadata STATUS)'"
	while [[ $(metadata STATUS) == pending-* ]]; do
		((SECONDS < end)) || die "that operation has not ended"
		sleep 2
	done
}

# upgrade VALUES [OPTION...]
upgrade() {
	local pairs pair texts=()
	IFS=, read -ra pairs <<<"${1//\\,/;}"
	for pair in "${pairs[@]}"; do
		[[ ! $pair =~ ^($TEXT_KEYS)=[^=]*$ || ! ${pair,,} =~ =(true|false|[-+]?[0-9]+)$ ]] ||
			texts+=(--set-string "$pair")
	done
	helm upgrade "$release" "$here/chart" --reuse-values --set "$1" "${texts[@]}" "${@:2}"
}

# refuse_conflicts VALUES. Values that say the same would only share a field, so its next change would conflict again.
refuse_conflicts() {
	local fields
	fields=$(grep -oE ' \.(spec|metadata|data)\.[^ ]*' "$work/error" | sort -u | tr -d '\n') || true
	# shellcheck disable=SC2317 # upgrade calls it
	helm() { printf ' %q' helm ${context:+--kube-context "$context"} -n "$namespace" "$@"; }
	die "somebody has changed these fields without Helm:$fields. The command below overwrites them, so add a" \
		"--set for each that you want to keep. Then run this again."$'\n'" $(upgrade "$1" --force-conflicts)"
}

# Leaves Helm's output in $work/notes. A Helm that dies with its terminal would block all later upgrades.
set_values() {
	local status=0
	await_helm
	(outlive_hang_up && upgrade "$1") </dev/null >"$work/notes" 2>"$work/error" || status=$?
	cat "$work/error" >&2
	((status == 0)) || ! grep -q 'conflicts\? with "' "$work/error" || refuse_conflicts "$1"
	return $status
}

step() {
	say "Setting $1."
	set_values "$1"
}

rolls() { [ "$(field "statefulset/$name" .spec.updateStrategy.type)" != OnDelete ]; }

await_rollout() { ! rolls || kubectl rollout status "statefulset/$name"; }

claims() { kubectl get pvc -l "$LABEL=$name" -o name; }

# The default tag is the chart's version.
announce_upgrade() {
	local old new answer
	! is_own_release && [[ ,$1 != *,image.tag=* ]] || return 0
	await_helm
	new=$(upgrade "$1" --dry-run=server | sed -n 's/^ *image: "\(.*\)"$/\1/p' | tail -n 1)
	old=$(field "statefulset/$name" '.spec.template.spec.containers[0].image')
	[ "${old##*:}" != "${new##*:}" ] || return 0
	say "This also changes pando's version from ${old##*:} to ${new##*:}; see docs/operate/upgrading.md."
	say "To keep the version, add image.tag=${old##*:} to the values."
	[ -t 0 ] || return 0
	read -r -p "Change it? [y/N] " answer
	[[ ${answer,,} == y || ${answer,,} == yes ]] || die "nothing was changed"
}

command_set() {
	announce_upgrade "$1"
	set_values "$1"
	cat "$work/notes"
	await_rollout
}

command_scale() {
	local pods claim all
	[[ $1 =~ ^[1-9][0-9]?$ ]] || usage "scale $1: expected the number of members"
	require_own_release
	await_helm
	pods=$(field "statefulset/$name" .spec.replicas)
	((pods > 0)) || die "the ensemble is stopped; start it before you scale it"
	rolls || die "scaling restarts the members; first set updateStrategy=RollingUpdate"
	step "members=$1,replicas=$pods"
	await_rollout
	if ((pods != $1)); then
		kubectl wait --timeout=10m "--for=jsonpath={.status.availableReplicas}=$pods" "statefulset/$name"
		step "replicas=$1"
		await_rollout
	fi
	all=$(claims)
	for claim in $all; do
		((${claim##*-} < $1)) || kubectl delete "$claim"
	done
}

# A StatefulSet's claims cannot be changed through it, so it is replaced while its pods keep running.
command_resize() {
	local claim all size
	[[ $1 =~ ^[0-9.]+[kMGTP]i?$ ]] || usage "resize $1: expected a size such as 20Gi"
	require_own_release
	await_helm
	# If Helm could not create it again as it is, that has to show before it is deleted.
	size=$(field "statefulset/$name" '.spec.volumeClaimTemplates[0]..storage' --ignore-not-found)
	[ -z "$size" ] || set_values "storage.size=$size"
	all=$(claims)
	for claim in $all; do
		kubectl patch "$claim" -p "{\"spec\": {\"resources\": {\"requests\": {\"storage\": \"$1\"}}}}"
	done
	(
		outlive_hang_up
		kubectl delete --ignore-not-found --cascade=orphan "statefulset/$name" >/dev/null
		step "storage.size=$1"
	)
	await_rollout
}
