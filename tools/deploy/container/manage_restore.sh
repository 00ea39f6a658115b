# The command "restore" of the script manage: the facts for the planner, and its steps on pods. See
# docs/internals/procedures.md. The ConfigMap NAME-restore records which phase has begun, so that any machine can
# continue.
#
# The newest run wins. It writes the record only if that is as it has read it, and deletes the volume pods of earlier
# runs. Such a run thus fails at its next step.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # it shares variables with manage, and quotes for pods' shells
SURVIVORS="the survivors' data"
# The volume pod of each member, once all are stopped.
declare -A volumes=()

# ---- The source ----

# with_source POD COMMAND...: runs the command there, with the options for the source, and a local one as its input.
# The key goes ahead of that as a line of escapes, and so is neither in an argument nor on a volume.
with_source() {
	local script='read -r key; [ -z "$key" ] || exec "$@" --key-file <(printf %b "$key"); exec "$@"'
	{
		[ -z "$key_file" ] || od -An -v -tx1 <"$key_file" | tr -d '\n' | sed 's/ /\\x/g'
		echo
		[ -z "$source_file" ] || cat -- "$source_file"
	} | kubectl exec -i "$1" -- bash -c "$script" bash "${@:2}" ${expansion:+"$expansion"}
}

tell_age() { say "The backup is $(age_in "$1") old. Restoring it loses the writes since."; }

# verify_on POD: for a source on the volume that this pod has mounted. Sets `verified`, unless that has to wait until
# the member has stopped and left it its memory.
verify_on() {
	local report
	if kubectl exec "$1" -- bash -c '[ -d "$0" ]' "$source_path" 2>/dev/null; then
		[ -z "$key_file" ] || die "$identity is a directory; leave out --key-file"
		! kubectl exec "$1" -- bash -c '[ "$0" -ef /data ]' "$source_path" 2>/dev/null ||
			die "$identity is that member's own data directory; use --from-survivors"
		if ! report=$(kubectl exec "$1" -- pandod --check-data "$source_path" 2>&1); then
			[[ $1 != "$source_pod" || $report != *"not enough memory beside"* ]] || return 0
			die "$identity cannot be restored: $report"
		fi
		say "$identity: ${report##*$'\n'}"
	else
		report=$(with_source "$1" pando backup --check "$source_path") || die "$identity cannot be restored"
		tell_age "$report"
	fi
	verified=true
}

# Sets `identity`, which tells this source from others, and the variables source_*.
take_source() {
	source_file='' source_pod='' source_path=- identity=$SURVIVORS verified=true
	[[ $after_zxid =~ ^(|0|[1-9][0-9]{0,17}|0x[0-3]?[0-9a-fA-F]{1,15})$ ]] ||
		usage "--after-zxid $after_zxid: expected a zxid, in decimal or in hexadecimal after 0x"
	if $from_survivors; then
		[ -z "$key_file$expansion$after_zxid" ] ||
			usage "--key-file, --allow-expansion and --after-zxid need a backup"
	elif [[ ! -e $1 && $1 =~ ^([a-z0-9-]+):(/[^[:cntrl:]]*)$ ]]; then
		source_pod=${BASH_REMATCH[1]} source_path=${BASH_REMATCH[2]} identity=$1 verified=false
	else
		[ -f "$1" ] || die "$1: no such file"
		source_file=$1
		identity="the backup with $(check_backup "$1")"
		tell_age "$identity"
	fi
}

# ---- The record ----

read_record() {
	local text
	text=$(field "configmap/$name-restore" '.metadata.resourceVersion}|{.data.progress' --ignore-not-found)
	IFS='|' read -r record_version phase first was_lost zxid back recorded_source <<<"$text"
}

require_latest_run() {
	local version
	version=$(field "configmap/$name-restore" .metadata.resourceVersion --ignore-not-found) || exit 1
	[ "$version" = "$record_version" ] || { parting='' && die "another run has taken this restore over"; }
}

way_back() {
	local place
	[ -n "$back" ] && ! $from_survivors || return 0
	[[ $back != *" "* ]] || say "The members had different trees, so there is a line for each."
	say "To go back to the data from before this restore, run:"
	for place in $back; do say "  $(printf %q "$0") -n $namespace --release $release restore $place"; done
}

step_back() { back="${back:+$back }$1:$2"; }

# step_record FIRST "PHASE ZXID LOST..."
step_record() {
	local verb=${record_version:+replace} version
	outlive_hang_up
	# The record of a half-done restore must not give way to a source that is of no use.
	$verified || [[ $2 != replace* ]] || stop_members
	read -r phase zxid was_lost <<<"$2"
	first=${1#-} recorded_source=$identity
	[ "$phase" != stop ] || back=''
	version=$(kubectl create configmap "$name-restore" --dry-run=client -o json --from-literal="run=$run" \
		--from-literal="progress=$phase|$first|$was_lost|$zxid|$back|$identity" |
		amend "metadata: {resourceVersion: '$record_version', $(owners)}" |
		kubectl "${verb:-create}" -f - -o 'jsonpath={.metadata.resourceVersion}') ||
		die "cannot record the progress. If another run has got ahead meanwhile, run this again"
	record_version=$version
	if [ "$phase" = stop ]; then
		parting="No data were touched. Run this again to go on."
	else
		parting=$(say "Not finished. Run this again." && way_back)
		: >"$work/positions"
	fi
}

# ---- The facts ----

# Sets `lines` to each member's pod and server line.
list_members() {
	local pod all
	lines=$(field "statefulset/$name" '.spec.template.spec.containers[0].env[?(@.name=="ZOO_SERVERS")].value')
	lines=$(tr ' ' '\n' <<<"$lines" | sed -n "s/^server\.\([0-9]*\)=/$name-\1 &/p")
	all=$(cut -d ' ' -f 1 <<<"$lines" | paste -sd ' ')
	for pod in $lost $source_pod; do
		has "$all" "$pod" || die "$pod: no such member; the members are $all"
	done
}

gather_facts() {
	local pods pod line state goal=restore
	! $begun || require_latest_run
	pods=$(list_pods "$LABEL=$name") || exit 1
	! $from_survivors || goal=survivors
	printf '%s\n' "goal $goal" pods "place $name in $whereabouts" "source $identity" \
		"after-zxid $((${after_zxid:-0}))"
	while read -r pod line; do
		printf 'host %s\nwanted %s\n' "$pod" "$line"
		state=$(state_in "$pods" "$pod")
		case $state in
		ready) echo "state serving" ;;
		running | restarting | terminating) echo "state waiting" ;;
		*) echo "state stopped" ;;
		esac
		# Where none is ready, or they are being started, a pod that does not run says nothing about its volume.
		if [[ $state == [A-Z]* && $pods == *" ready"* && ($phase != start || $again == true) ]]; then
			printf 'unreachable\nreason its pod is not running (%s)\n' "$state"
		fi
	done <<<"$lines"
	mark lost "$lost"
	mark target "$source_pod"
	flag yes "$yes"
	flag again "$again"
	cat "$work/positions"
	[ -n "$phase" ] || return 0
	printf '%s\n' "phase $phase" "recorded-source $recorded_source" "recorded-zxid $zxid"
	mark first "$first"
	mark was-lost "$was_lost"
}

# ---- Stopping and starting, which is done for all members at once ----

unreachable() {
	die "$1 $2. Repair that, or make sure that no client can reach it, and add --lost $1, which deletes its volume"
}

require_stopped() {
	local replicas
	replicas=$(field "statefulset/$name" .spec.replicas)
	[ "$replicas" = 0 ] || die "something has started the members again. Set maintenance=true with the tool that" \
		"installed the chart"
}

stop_members() {
	local pod creator=$RUN_LABEL=$run
	require_latest_run
	((${#volumes[@]} == 0)) || { require_stopped && return; }
	if [ -n "$reconciler" ] || is_in_maintenance true; then
		ask_for_maintenance true
		creator='!'$RUN_LABEL
	else
		scale_to_zero
	fi
	[ -n "$reconciler" ] || remove_volume_pods
	say "Waiting for the members to stop, and for their volumes."
	for pod in $members; do
		if ! await_none "statefulset.kubernetes.io/pod-name=$pod" ||
			! await_none "$LABEL=$name-volume,pando/volume=${pod##*-},$RUN_LABEL"; then
			require_stopped
			unreachable "$pod" "has not stopped"
		fi
		require_latest_run
		[[ $creator == '!'* ]] || create_volume_pod "$pod"
	done
	for pod in $members; do
		volumes[$pod]=$(await_volume_pod "$pod" "$creator") || {
			kubectl events --types=Warning | grep -F "/$name-volume-${pod##*-}-" >&2 || true
			unreachable "$pod" "has a volume on which no pod starts"
		}
	done
	$verified || verify_on "${volumes[$source_pod]}"
}

start_members() {
	local deployments
	deployments=$(maintenance_deployments)
	[ -n "$reconciler" ] || remove_volume_pods
	if [ -z "$reconciler$deployments" ]; then
		scale_members "$(wc -l <<<"$lines")"
		warn_if_values_stop
	elif [ -z "$reconciler" ] && is_own_release; then
		step maintenance=false
	else
		# Not every tool prunes them, and the members may need their room.
		ask_for_maintenance false
		kubectl delete deploy --wait=false -l "$LABEL=$name-volume" >/dev/null
	fi
}

# For a run that fails before any data have moved.
give_up() {
	[[ $phase == stop && $parting == "No data"* ]] && (require_latest_run) 2>/dev/null || return 0
	if [ -n "$reconciler" ] || is_in_maintenance true; then
		parting+=" To give up, set maintenance=false."
	elif remove_volume_pods && { ! $was_running || (scale_members "$(wc -l <<<"$lines")"); }; then
		! $was_running || parting="No data were touched, and the members are starting again."
		kubectl delete "configmap/$name-restore" >/dev/null || true
	fi
}

# ---- The steps ----

# offline POD OPTION...
offline() { kubectl exec "${volumes[$1]}" -- pandod --env --set logLevel=warn "${@:2}" 2>&1; }

check_rights() {
	kubectl auth can-i -q create pods --subresource=exec || die "you need the right to run kubectl exec"
	creates_pods=true
	if [ -n "$reconciler" ] || is_in_maintenance true; then
		kubectl auth can-i -q create pods || creates_pods=false
		return
	fi
	kubectl auth can-i -q delete pods || die "you need the right to delete pods"
	kubectl auth can-i -q patch "statefulset/$name" || die "you need the right to patch statefulset/$name"
	kubectl scale --dry-run=server "statefulset/$name" --replicas 0 >/dev/null
}

# All pods will be made anew, so a mistake that has reached none of them would keep the ensemble from coming back.
check_template() {
	local revision pods
	revision=$(field "statefulset/$name" .status.updateRevision)
	pods=$(list_pods "$LABEL=$name")
	[[ $pods != *" ready"* || $(list_pods "controller-revision-hash=$revision") == *" ready"* ]] ||
		die "no ready member has the latest change of statefulset/$name; roll that out, or take it back"
}

# A pod on a dead node still reads Running, and would never stop. Other errors, as from a container that keeps
# crashing, come from a node that works.
require_node_answers() {
	local error no_route='dialing backend|error sending request|proxy error|dial tcp|i/o timeout|deadline exceeded'
	error=$(kubectl exec "$1" -- true 2>&1 </dev/null) || ! [[ $error =~ $no_route ]] ||
		unreachable "$1" "is on a node that does not answer (${error##*$'\n'})"
}

# The planner checks each member that takes part, before its first other step.
step_check() {
	if [ -z "$members" ]; then
		check_rights
		check_template
	fi
	members+=" $1"
	kubectl get "pvc/data-$1" >/dev/null || unreachable "$1" "has no volume"
	require_node_answers "$1"
	! $creates_pods || { require_admission member_pod "$1" && require_admission volume_pod "$1"; }
}

step_try() { $verified || [ "$(state_in "$(list_pods "$LABEL=$name")" "$1")" != ready ] || verify_on "$1"; }

step_stop() {
	local report look='pandod --env --check-data /data 2>&1; (($? < 126)) || exit
		n=1; while [ -e /data/aside-$n ]; do n=$((n + 1)); done; echo "/data/aside-$n"'
	stop_members
	report=$(kubectl exec "${volumes[$1]}" -- bash -c "$look")
	if ! [[ $report =~ ": up to index "(0x[0-9a-f]+)" of term "([1-9][0-9]*), ]]; then
		say "$1 has no usable data."
		return
	fi
	say "$1 stopped at index ${BASH_REMATCH[1]} of term ${BASH_REMATCH[2]}."
	printf '%s\n' "host $1" "index $((BASH_REMATCH[1]))" "term ${BASH_REMATCH[2]}" "aside ${report##*$'\n'}" \
		"$(sed -n 's/^ensemble: /tree /p' <<<"$report")" >>"$work/positions"
}

step_discard() {
	kubectl delete --ignore-not-found --wait=false "pvc/data-$1" >/dev/null
	say "The volume of $1 is being deleted."
}

step_quarantine() {
	local report
	stop_members
	report=$(offline "$1" --set-aside /data) || die "$report"
}

# Without a zxid from elsewhere, pandod relies on the clock, and checks it.
step_restore() {
	local floor=() report
	(($2 == 0)) || floor=(--after-zxid "$2")
	stop_members
	report=$(with_source "${volumes[$1]}" \
		pandod --env --set logLevel=warn --restore "$source_path" --new-members "${floor[@]}" 2>&1) ||
		die "$report"
	say "$(sed '/^start this server first/d' <<<"$report")"
}

step_promote() {
	local report
	stop_members
	if report=$(offline "$1" --new-ensemble /data); then
		say "$(sed '/^moved /d; /Start it first/d' <<<"$report")"
	else
		[[ $report == *"already a quorum by itself"* ]] || die "$report"
	fi
}

step_start() {
	[ "$1" = "$first" ] || return 0
	# It sets the passwords again, which the backup may have in an older version.
	[ -n "$reconciler" ] || kubectl delete pod --wait=false -l "$LABEL=$name-accounts" >/dev/null
	start_members
	end_on_hang_up
	say "Waiting for the members to serve."
}

command_restore() {
	local is_dry=$dry_run
	parting="Nothing was changed." members='' was_running=true
	require_pando
	eval "$(pando setup-act)"
	dry_run=$is_dry
	# shellcheck disable=SC2317 # step_ask calls it
	declined() { exit 1; }
	take_source "${1-}"
	require_statefulset
	list_members
	reconciler=$(find_reconciler)
	read_record
	[[ $phase == stop || $(field "statefulset/$name" .spec.replicas) != 0 ]] || was_running=false
	on_failure=give_up
	: >"$work/positions"
	follow_plan
	$dry_run || way_back
}
