#!/bin/sh
# usage: restore [OPTION...] FILE | HOST:PATH
#        restore --subtree PATH FILE | HOST:PATH
#        restore --from-survivors --lost HOST[,...]
#        restore --rejoin
#
# Replaces the ensemble's tree with a backup's; see pando-setup(1). pando setup rewrites it.
# The file restore.progress records which phase has begun; tools/pando/lib/plan/facts.h lists them.
# shellcheck disable=SC2086 # lists of hosts are split into words
set -eu
. tools/pando/setup/scripts/library.sh
. tools/pando/setup/scripts/outdated.sh
. tools/pando/setup/scripts/look.sh
. tools/pando/setup/scripts/act.sh
. tools/pando/setup/scripts/restore_logins.sh
. tools/pando/setup/scripts/restore_member.sh
if [ "${1-}" = --on-member ]; then
	shift
	on_member "$@"
	exit
fi
umask 077
dir=$(dirname -- "$0")
progress=$dir/restore.progress
SURVIVORS="the survivors"

# ---- The hosts ----

commas() { echo "$@" | tr ' ' ,; }

id_of() { line_of "$1" "$dir/.members" | sed 's/^server\.//; s/=.*//'; }

check_names() {
	for name in $hosts; do
		[ -n "$(id_of $name)" ] || die "$name has no server line; run pando setup"
	done
	for name in $lost $source_host; do
		has "$hosts" "$name" || die "$name: no such host; the hosts are ${hosts% }"
	done
}

# on HOST STEP [ARGUMENT...]: runs a step of restore_member.sh, and leaves its answer in $work/result.
on() (
	open_stage "$1" || exit
	files="restore result"
	case $2 in try | restore | dump) files="$files keys" ;; esac
	: >"$work/result"
	# shellcheck disable=SC2029 # $stage is meant to be expanded here
	tar -chf - -C "$work" $files | ssh "$1" "tar -xmf - -C $stage" || exit
	# The keys must go even if this machine is cut off meanwhile.
	as_root "$1" "trap 'rm -rf $stage/keys' EXIT HUP; sh \"\$@\"" "$stage/restore" --on-member "$@" || exit
	case $2 in stop | dump) unstage_file result "$work/result" ;; esac
)

# ---- The source ----

# Links the keys to try into $work/keys. Without any, pandod accepts a backup that anybody could have made.
gather_keys() {
	mkdir "$work/keys"
	if [ -n "$key_file" ]; then
		[ -r "$key_file" ] || die "$key_file: cannot read the key"
		cat -- "$key_file" >"$work/keys/given.key"
	elif ! $no_key; then
		for file in "$dir"/backup.key "$dir"/backup-*.key "$dir"/retired/*-backup.key; do
			[ ! -e "$file" ] || ln -s "$(realpath -- "$file")" "$work/keys/${file##*/}"
		done
	fi
}

# Sets `identity`, which tells this source from others.
verify() {
	gather_keys
	identity=$source_host:$source_path
	[ -z "$source_host" ] || return 0
	[ ! -d "$source_file" ] || die "$source_file is a directory; copy it to a member, and name it as HOST:PATH"
	with_key "$work/keys" pando backup --check $expansion "$source_file" || die "${output#pando backup: }"
	say "$output"
	identity="the backup with ${output##*: intact; }"
	identity=${identity%;*}
	for file in "$work"/keys/*; do
		[ "$file" = "$key" ] || rm -f "$file"
	done
}

# send HOST: sets `upload` to a copy of the backup there, if it is here. It may be too large for $stage.
# shellcheck disable=SC2029 # the path is meant to be expanded here
send() {
	[ -z "$source_host" ] || return 0
	upload_host=$1 upload=/var/tmp/pando-restore-$(od -An -N12 -tx1 /dev/urandom | tr -d ' ')
	# An interruption may have left an earlier copy.
	ssh "$1" "find /var/tmp -maxdepth 1 -name 'pando-restore-*' -delete 2>/dev/null
		umask 077; set -C; cat >$upload" <"$source_file"
}

# ---- The record ----

recorded() { [ ! -e "$progress" ] || setting "$progress" "$1"; }

# step_record FIRST "PHASE ZXID LOST..."
step_record() {
	read -r phase zxid left_out <<-WORDS
		$2
	WORDS
	if [ $phase = stop ]; then
		# --rejoin needs it if this restore is given up.
		[ "$(recorded phase)" != "done" ] || replace_file "$progress" "$progress.previous"
		: >"$work/back"
	fi
	printf '%s\n' "# What the script restore has done so far." "phase=$phase" "source=$identity" "first=${1#-}" \
		"lost=$left_out" "zxid=$zxid" >"$work/progress"
	sed 's/^/back=/' "$work/back" >>"$work/progress"
	replace_file "$work/progress" "$progress"
	changes=some
	case $phase in
	stop) changes=stopped ;;
	replace) rm -f "$progress.previous" && : >"$work/positions" ;;
	start) tell_way_back ;;
	esac
}

step_back() { printf '%s\n' "$1:$2" >>"$work/back"; }

# shown WORD: quotes it only if a shell needs that.
shown() { case $1 in *[!A-Za-z0-9_./:,-]*) quote "$1" | sed 's/ $//' ;; *) printf %s "$1" ;; esac }

tell_way_back() {
	[ "$identity" != "$SURVIVORS" ] && [ -s "$work/back" ] || return 0
	say "To go back to the data from before this restore, run:"
	while read -r place; do
		say "  $(shown "$0") ${left_out:+--lost $(commas $left_out) }$(shown "$place")"
	done <"$work/back"
	[ "$(wc -l <"$work/back")" = 1 ] || say "The members had different trees, so there is a line for each."
}

finish() {
	status=$?
	trap - EXIT
	[ -z "$upload" ] || ssh -n "$upload_host" "rm -f $upload" || say "remove $upload on $upload_host" >&2
	close_connections
	rm -rf "$work"
	[ $status = 0 ] || case $changes in
	none) say "Nothing was changed." ;;
	stopped) say "No data were touched. Run this again, or give up with: $(shown "$dir/install") --restart" ;;
	*) say "Not finished. Run this again." ;;
	esac >&2
	exit $status
}

# ---- The facts and the steps ----

gather_facts() {
	look_at_all
	printf '%s\n' "goal $goal" "source $identity" "after-zxid ${after_zxid:-0}"
	mark lost "$lost"
	mark target "$source_host"
	cat "$work/positions"
	[ -e "$progress" ] || return 0
	printf '%s\n' "phase $(recorded phase)" "recorded-source $(recorded source)" "recorded-zxid $(recorded zxid)"
	mark first "$(recorded first)"
	mark was-lost "$(recorded lost)"
}

# `finish` says how far the run has got.
declined() { exit 1; }

step_check() {
	[ -n "$password" ] || ask_for_password $1
	on $1 check "$(id_of $1)" "$(for name in $hosts; do id_of $name; done | xargs)" ||
		die "$1 is not ready. Repair it, or make sure that it stays down and add --lost $(commas $lost $1)"
}

step_try() {
	send $1
	on $1 try "$source_path" "$upload" ${after_zxid:+--after-zxid $after_zxid} $expansion
	upload=
}

step_stop() {
	[ $goal != restore ] || note_logins $1
	on $1 stop
	{ echo "host $1" && sed -nE '/^(tree|term|index|aside) /p' "$work/result"; } >>"$work/positions"
}

step_quarantine() {
	changes=some
	on $1 quarantine
}

step_restore() { on $1 restore "$source_path" --after-zxid $2 $expansion || { tell_way_back && exit 1; }; }
step_promote() { on $1 promote || die "If $1 has lost its data, restore a backup or a directory aside-N."; }
step_start() { on $1 start $2; }

# The script starts an empty member. A dry run has not emptied it.
step_install() {
	if $dry_run; then install_host "$dir" $1 --dry-run --restart --safe; else install_host "$dir" $1; fi
}

# ---- What can be asked for ----

# pursue GOAL
pursue() {
	goal=$1
	[ ! -e "$progress" ] || sed -n 's/^back=//p' "$progress" >"$work/back"
	reach $hosts $former
	check_directory "$dir"
	follow_plan
}

restore_all() {
	if $from_survivors; then
		identity=$SURVIVORS
		pursue survivors
	else
		verify
		pursue restore
	fi
	! $dry_run || return 0
	[ ! -e "$dir/admin.key" ] || via "$(recorded first)" pando access mode 2>&1 | grep -qw enforce ||
		say "The restored tree does not enforce roles. If it should, run: pando access close"
	compare_logins "$(recorded first)"
	[ -z "$left_out" ] || say "Keep clients away from $(commas $left_out). To take lost hosts back, run:" \
		"$(shown "$0") --rejoin"
}

rejoin() {
	[ "$(recorded phase)" != stop ] || [ ! -e "$progress.previous" ] || progress=$progress.previous
	identity=$(recorded source)
	pursue rejoin
}

restore_subtree() {
	verify
	down=$lost
	for member in $hosts $former; do has "$lost" $member || reach $member; done
	contact=$(look_at_all | tell contact)
	# With pandod here, a direct route does instead of ssh.
	[ -n "$contact" ] || pando sync / >/dev/null ||
		die "A subtree can only be loaded into an ensemble that serves."
	if [ -z "$source_host" ] && PATH=$PATH:$ROOT_PATH && command -v pandod >/dev/null; then
		dump_subtree "$work/keys" "$source_file" "$subtree" "$work"
	else
		opener=${source_host:-$contact}
		[ -n "$opener" ] || die "No host can be reached with ssh, and pandod is not installed here."
		ask_for_password $opener
		send $opener
		on $opener dump "$source_path" "$upload" "$subtree" $expansion
	fi
	if $dry_run; then
		say "This would load $subtree, and replace the nodes that exist."
		return
	fi
	changes=some
	${contact:+via $contact} pando load --replace "$work/result"
}

# ---- The command line ----

usage() { die "$*; see pando-setup(1)"; }

take_source() {
	[ -z "$source_file$source_host" ] || usage "$1: only one backup can be restored"
	case $1 in
	*[[:cntrl:]]*) usage "the backup's name has a control character" ;;
	*:/*) [ -e "$1" ] || source_host=${1%%:/*} source_path=/${1#*:/} ;;
	esac
	[ -n "$source_host" ] || [ -e "$1" ] || die "$1: no such file"
	[ -n "$source_host" ] || source_file=$1
}

take_zxid() {
	printf '%s\n' "$1" | grep -qxE '0|[1-9][0-9]{0,17}|[1-4][0-9]{18}|0x[0-3]?[0-9a-fA-F]{1,15}' ||
		usage "--after-zxid $1: expected a zxid, in decimal or in hexadecimal after 0x"
	after_zxid=$(($1))
}

source_file='' source_host='' source_path='' subtree='' lost='' key_file='' key='' after_zxid='' expansion=''
from_survivors=false rejoins=false no_key=false
while [ $# -gt 0 ]; do
	case $1 in
	--lost | --subtree | --key-file | --after-zxid)
		[ -n "${2-}" ] || usage "$1 needs a value"
		case $1 in
		--lost) lost="${lost:+$lost }$(printf %s "$2" | tr , ' ')" ;;
		--subtree) subtree=$2 ;;
		--key-file) key_file=$2 ;;
		*) take_zxid "$2" ;;
		esac
		shift
		;;
	--from-survivors) from_survivors=true ;;
	--rejoin) rejoins=true ;;
	--no-key) no_key=true ;;
	--allow-expansion) expansion=$1 ;;
	--yes | --again) note "${1#--}" ;;
	--dry-run) dry_run=true ;;
	-h | --help) show_usage ;;
	-*) usage "$1: unknown option" ;;
	*) take_source "$1" ;;
	esac
	shift
done
case $from_survivors,$rejoins,${source_file:+source}${source_host:+source} in
false,false,source) [ -z "$subtree" ] || [ -z "$after_zxid" ] || usage "--subtree takes no --after-zxid" ;;
true,false, | false,true,) [ -z "$subtree$after_zxid" ] || usage "--subtree and --after-zxid need a backup" ;;
*) usage "name a backup, or give either --from-survivors or --rejoin" ;;
esac

read_setup "$dir"
check_names
exec 9<"$0"
flock -n 9 || die "Another restore is running from $dir."
share_connections "${hosts%% *}"
work=$(mktemp -d) changes=none upload=''
trap finish EXIT
trap 'exit 130' HUP INT TERM
ln -s "$(realpath -- "$0")" "$work/restore"
touch "$work/back" "$work/positions"
if $rejoins; then
	rejoin
elif [ -n "$subtree" ]; then
	restore_subtree
else
	restore_all
fi
