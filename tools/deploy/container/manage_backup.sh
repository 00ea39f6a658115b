# The command "backup" of the script manage.
# shellcheck shell=bash disable=SC2016,SC2154 # it shares variables with manage, and quotes for pods' shells

# Prints when and where the backup was taken.
check_backup() {
	local report
	report=$(pando backup --check ${key_file:+--key-file "$key_file"} ${expansion:+"$expansion"} -- "$1") || exit 1
	report=${report##*: intact; }
	say "${report%;*}"
}

# age_in REPORT: of the backup that `pando backup --check` has described.
age_in() {
	local taken=${1##*, taken } age
	age=$(($(date +%s) - $(date -d "${taken%% on server *}" +%s)))
	if ((age < 120)); then
		say "$((age < 0 ? 0 : age)) seconds"
	elif ((age < 7200)); then
		say "$((age / 60)) minutes"
	else
		say "$((age / 3600)) hours"
	fi
}

# Prints the serving members, that with the highest zxid first: it has every write that any of them had acknowledged by
# now.
members_by_zxid() {
	local pod zxids=''
	for pod in $(list_pods "$LABEL=$name" | sed -n 's/ ready$//p'); do
		zxids+=$'\n'$(kubectl exec "$pod" -- pando setup-look 2>/dev/null | sed -n "s/^zxid/$pod/p") || true
	done
	sort -k 2nr <<<"$zxids" | sed -n 's/ .*//p'
}

# Only somebody who can write to the volume can ask in this way. An earlier request may be for an earlier moment.
FRESH_BACKUP='request=/data/backup.request file=${PANDO_CFG_BACKUP_DIR:?backupDir is not set}/requested.backup
	await() { while [ -e $request ]; do sleep 0.5; done; }
	await; rm -f "$file"*; touch $request; await
	exec <"$file"; rm "$file"; exec cat'
HOURLY_BACKUP='files=("${PANDO_CFG_BACKUP_DIR:?backupDir is not set}"/pando-*.backup); exec cat "${files[-1]}"'

command_backup() {
	local pod pods members report obstacle=''
	[[ -w $(dirname -- "$1") && (! -e $1 || -f $1) && $1 != /dev/std* ]] ||
		die "$1: expected a file in a directory that you can write to"
	require_statefulset
	members=$(field "statefulset/$name" .spec.replicas)
	mapfile -t pods < <(members_by_zxid)
	pod=${pods[0]-}
	[ -z "$pod" ] || say "Waiting for $pod to take a backup." >&2
	if [ -z "$pod" ]; then
		obstacle="that needs serving members"
	elif ! kubectl exec "$pod" -- bash -ec "$FRESH_BACKUP" >"$work/new"; then
		obstacle="it failed; see kubectl -n $namespace logs $pod"
	fi
	[ -z "$obstacle" ] ||
		kubectl exec --pod-running-timeout=5s "service/$name" -- bash -ec "$HOURLY_BACKUP" >"$work/new" ||
		die "cannot copy a backup from a pod of $name; $1 is unchanged"
	report=$(check_backup "$work/new")
	put "$work/new" "$1"
	say "$1: saved; $report"
	if [ -n "$obstacle" ]; then
		say "manage: warning: this hourly backup is $(age_in "$report") old, and lacks the writes since." \
			"No fresh one was taken, because $obstacle" >&2
	elif ((${#pods[@]} < members)); then
		say "manage: warning: only ${#pods[@]} of $members members could be asked. If $pod lags behind" \
			"one of the others, this backup lacks the latest writes" >&2
	fi
}
