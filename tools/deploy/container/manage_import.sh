# The command "import" of the script manage.
# shellcheck shell=bash disable=SC2154 # it shares variables with manage

# await_job JOB: returns when it has ended, or its pod does not start.
await_job() {
	local ended pods end=$((SECONDS + POD_PATIENCE_S))
	while ended=$(field "$1" '.status.conditions[0].status') || exit 1; [ "$ended" != True ]; do
		pods=$(list_pods "job-name=${1#*/}")
		[[ $pods != *" ready" && $pods != *" running" ]] || end=$((SECONDS + POD_PATIENCE_S))
		if [[ $pods == *" ImagePullBackOff" || $pods == *" InvalidImageName" || $SECONDS -ge $end ]]; then
			kubectl events --types=Warning | grep -F "/${1#*/}" >&2 || true
			return 0
		fi
		sleep 1
	done
}

command_import() {
	local job claim claims members reconciler ready succeeded
	require_statefulset
	reconciler=$(find_reconciler)
	# A tool that installs with Helm, such as Flux, undoes the scaling only if it is told to correct drift.
	[ -z "$reconciler" ] || { [[ $reconciler != *argocd* ]] && is_own_release; } ||
		die "$reconciler manages $name. Set replicas=0 with that tool, run the job, and set replicas back"
	job=$(kubectl create --dry-run=client -o name -f "$1")
	[[ $job =~ ^job\.batch/[a-z0-9.-]+$ ]] || die "$1: expected one job, as in $here/kubernetes-import.yaml"
	# An interrupted run has left its job, which is the record of the import.
	succeeded=$(field "$job" .status.succeeded --ignore-not-found)
	members=$(field "statefulset/$name" .metadata.annotations.pando/members)
	if [ "$succeeded" != 1 ]; then
		ready=$(field "statefulset/$name" .status.readyReplicas)
		((${ready:-0} == 0)) ||
			die "$name already serves a tree; an import needs a new install without bootstrap=true"
		claims=$(kubectl create --dry-run=client -o 'jsonpath={..claimName}' -f "$1")
		for claim in $claims; do
			kubectl get "pvc/$claim" >/dev/null || die "correct the claim $claim in $1"
		done
		# A job cannot be changed, and one that has failed does not run again.
		if [ -n "$(field "$job" .status.failed --ignore-not-found)" ] ||
			! kubectl apply --dry-run=server -f "$1" &>/dev/null; then
			kubectl delete --ignore-not-found --cascade=foreground "$job"
			kubectl apply --dry-run=server -f "$1" >/dev/null
		fi
		say "Stopping the members."
		scale_to_zero
		await_none "$LABEL=$name" || die "$remaining has not stopped; repair its node, and run this again"
		amend "metadata: {$(owners)}" <"$1" | kubectl apply -f -
		await_job "$job"
		succeeded=$(field "$job" .status.succeeded)
	fi
	kubectl logs --pod-running-timeout=1s "$job" || true
	scale_members "$members"
	warn_if_values_stop
	kubectl delete "$job"
	[ "$succeeded" = 1 ] || die "nothing was imported; correct what the log above reports, and run this again"
	await_rollout
}
