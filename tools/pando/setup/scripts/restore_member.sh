# The steps of restore.sh that run on a member, as root. Each may be repeated. $stage has this script and the keys, and
# takes a step's answer as the file `result`.
# shellcheck shell=sh disable=SC2034,SC2154 # it shares variables with restore.sh and the library
conf=/etc/pando/pando.conf

# with_key KEYS COMMAND...: runs the command with each file in the directory KEYS as its --key-file, until one is not
# the wrong key, or with no key if there are none. Sets `key` to that file, and `output` to what the command printed.
with_key() {
	keys=$1
	shift
	for key in "$keys"/*; do
		if [ ! -e "$key" ]; then
			key=
			output=$("$@" 2>&1 </dev/null)
			return
		fi
		! output=$("$@" --key-file "$key" 2>&1 </dev/null) || return 0
		case $output in
		*": wrong key;"*) ;;
		*"is not encrypted"*) output="${output%leave out*}add --no-key" && return 1 ;;
		*) return 1 ;;
		esac
	done
	return 1
}

# dump_subtree KEYS SOURCE PATH DIRECTORY: writes that subtree to DIRECTORY/result. The administrator's machine runs
# this too, if it has pandod.
dump_subtree() (
	[ -d "$2" ] || with_key "$1" pando backup --check ${expansion:+"$expansion"} "$2" || die "$output"
	pandod --inspect "$2" ${key:+--key-file "$key"} ${expansion:+"$expansion"} --listen 127.0.0.1:0 \
		>"$4/login" 2>"$4/log" </dev/null &
	server=$!
	trap 'kill $server 2>/dev/null || true; wait' EXIT
	trap 'exit 130' HUP INT PIPE TERM
	until port=$(sed -n 's/.*serving on 127\.0\.0\.1:\([0-9]*\).*/\1/p' "$4/log" | grep .); do
		kill -0 $server 2>/dev/null || die "$(cat "$4/log")"
		sleep 0.2
	done
	! grep 'rely on .pando log. alone' "$4/log" >&2 || exit 1
	# shellcheck disable=SC2046 # the names have no spaces
	unset $(env | sed -n 's/^\(PANDO_[A-Z_]*\)=.*/\1/p')
	PANDO_AUTH=$(sed 's/^export PANDO_AUTH=//' "$4/login") pando -s "127.0.0.1:$port" dump -- "$3" >"$4/result"
)

# Sets data, logs and scratch. The lock waits for a step whose ssh connection was lost.
find_directories() {
	if ! command -v pandod >/dev/null || [ ! -e $conf ]; then
		die "pando is not installed; run the install script first"
	fi
	# The unit's, against which it resolves relative paths.
	[ ! -d /var/lib/pando ] || cd /var/lib/pando || exit
	data=$(realpath -m -- "$(data_directory $conf)")
	logs=$(setting $conf dataLogDir)
	logs=$(realpath -m -- "${logs:-$data}")
	scratch=$data/restoring
	[ -d "$data" ] || die "$data does not exist; mount it, or run the install script first"
	exec 9<"$data"
	flock 9
}

# find_source PATH: sets `source` to what pandod reads. An empty PATH stands for the backup that was sent.
find_source() {
	source=${1:-$scratch/backup}
	[ -e "$source" ] || die "$source: no such file or directory"
	[ -d "$source" ] || return 0
	source=$(realpath -- "$source")
	[ "$source" != "$data" ] || die "$source is this member's own data directory; use --from-survivors"
	rm -f "$stage"/keys/*
	# With a dataLogDir, the two halves of the data are quarantined apart.
	[ "${source%/*}" = "$data" ] && [ ! -e "$source/log" ] && [ -d "$logs/${source##*/}/log" ] || return 0
	mkdir -m 777 "$stage/source" # whoever owns $stage has to remove it
	ln -s "$source"/* "$logs/${source##*/}/log" "$stage/source"
	source=$stage/source
}

is_running() { systemctl -q is-active pandod; }

# member_check ID IDS: a member that the setup directory lacks would go on serving the old tree.
member_check() {
	output=$(pandod -c $conf --check 2>&1 </dev/null) || die "pandod would not start again: $output"
	for id in $(echo "$output" | sed -n 's/^server\.\([0-9]*\)=.*/\1/p'); do
		has "$2" "$id" || die "server $id is a member, but the setup directory does not have it." \
			"Add its line to ensemble.conf and run pando setup, or run install to finish its removal"
	done
	id=$(echo "$output" | sed -n 's/^server\.\([0-9]*\)=.*(this one)$/\1/p')
	[ "${id:-$1}" = "$1" ] || die "this host is server $id, and not server $1; correct its line in ensemble.conf"
}

try_restore() {
	rm -rf "$scratch/trial"
	with_key "$stage/keys" pandod -c $conf --set "dataDir=$scratch/trial" --set "dataLogDir=$scratch/trial" \
		${id:+--id "$id"} --restore "$source" --new-members "$@"
}

# member_try PATH UPLOAD OPTION...: restores into a scratch directory. Only pandod can verify the rows, and only this
# host knows whether its disk, memory, clock and version will do.
member_try() {
	rm -rf "$scratch"
	mkdir -m 700 "$scratch"
	trap 'rm -rf "$scratch"' EXIT
	[ -z "$2" ] || mv -- "$2" "$scratch/backup"
	find_source "$1"
	shift 2
	id=$(cat "$data/myid" 2>/dev/null) || id=
	if ! try_restore "$@"; then
		case $output in *"not enough memory beside"*) is_running ;; *) false ;; esac || die "$output"
		say "stopping pandod, to make room for a trial"
		systemctl stop pandod
		if ! try_restore "$@"; then
			systemctl start pandod || true
			die "$output"
		fi
	fi
	trap - EXIT
	rm -rf "$scratch/trial"
	say "a trial restore has succeeded"
}

# A host that boots before the restore is complete must neither serve the old tree nor bootstrap an empty one.
stop_server() {
	systemctl -q disable --now pandod
	sync -f /etc/systemd/system
	[ ! -e "$data/lock" ] || flock -n "$data/lock" true ||
		die "a pandod that systemd did not start is using $data; stop it"
}

# Answers with facts for the planner if the data are usable.
member_stop() {
	stop_server
	output=$(pandod -c $conf --check-data "$data" 2>&1 </dev/null) || true
	ensemble=$(echo "$output" | sed -n 's/^ensemble: //p')
	position=$(echo "$output" | sed -n 's/.*: up to index \(0x[0-9a-f]*\) of term \([1-9][0-9]*\),.*/\2 \1/p')
	if [ -z "$position" ]; then
		say "stopped; it has no usable data"
		return
	fi
	number=1
	while [ -e "$data/aside-$number" ] || [ -e "$logs/aside-$number" ]; do number=$((number + 1)); done
	printf '%s\n' "tree ${ensemble:--}" "term ${position% *}" "index $((${position#* }))" \
		"aside $data/aside-$number" >"$stage/result"
	say "stopped at index ${position#* } of term ${position% *}"
}

member_quarantine() {
	stop_server
	# That is how pandod is told that the log is lost.
	[ -d "$logs/log" ] || logs=$data
	output=$(pandod -c $conf --set "dataLogDir=$logs" --set-aside "$data" 2>&1 </dev/null) || die "$output"
	aside=$(echo "$output" | sed -n 's|^moved .* to \(.*\)/state\.db$|\1|p')
	[ -z "$aside" ] || say "the old data are in $aside"
}

# member_restore PATH OPTION...
member_restore() {
	find_source "$1"
	shift
	with_key "$stage/keys" pandod -c $conf --restore "$source" --new-members "$@" || die "$output"
	echo "$output" | sed '/^start this server first/d'
}

member_promote() {
	stop_server
	if output=$(pandod -c $conf --new-ensemble "$data" 2>&1 </dev/null); then
		echo "$output" | sed '/^moved /d; /Start it first/d'
	else
		case $output in *"already a quorum by itself"*) ;; *) die "$output" ;; esac
	fi
}

# member_start [alone]: a restored tree otherwise waits for a majority, in case that another member has one too.
member_start() {
	rm -rf "$scratch"
	if [ $# = 1 ] && [ -e "$data/state.unconfirmed" ]; then
		systemctl stop pandod
		rm -f "$data/state.unconfirmed"
		sync "$data"
	fi
	systemctl -q enable pandod
	sync -f /etc/systemd/system
	systemctl reset-failed pandod 2>/dev/null || true
	systemctl start pandod || die "pandod does not start; see \`journalctl -u pandod\` there"
	say "pandod has started"
}

# member_dump PATH UPLOAD SUBTREE [OPTION]
member_dump() {
	command -v pando >/dev/null || die "the pando command is not installed; install it, or pandod on your machine"
	find_source "${1:-$2}"
	expansion=${4-}
	dump_subtree "$stage/keys" "$source" "$3" "$stage"
}

# on_member HOST STEP ARGUMENT...
on_member() {
	host=$1 step=$2 stage=$(dirname -- "$0")
	shift 2
	find_directories
	"member_$step" "$@"
}
