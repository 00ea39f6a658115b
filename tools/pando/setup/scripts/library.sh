# What the scripts of a setup directory share. link_script.py copies it into each, so that a script works alone.
# shellcheck shell=sh
export LC_ALL=C
# Red Hat's sudo drops /usr/local, where the static archive and `meson install` put pando.
ROOT_PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

# say TEXT...: prints a line, which starts with $host if that is set. die prints it as an error, and exits with 1.
host=
say() { printf '%s\n' "${host:+$host: }$*"; }
die() {
	say "$@" >&2
	exit 1
}

# show_usage: prints the lines of the script's first comment that give its usage, and exits.
show_usage() {
	sed -n '2,/^#$/s/^# //p' "$0"
	echo "See pando-setup(1)."
	exit
}

# quote WORD...: prints them so that a shell reads the same words.
quote() {
	for quote_word; do
		case $quote_word in *\'*) quote_word=$(printf '%s\n' "$quote_word" | sed "s/'/'\\\\''/g") ;; esac
		printf "'%s' " "$quote_word"
	done
}

# has LIST WORD
has() { case " $1 " in *" $2 "*) ;; *) return 1 ;; esac }

one_line() { printf %s "$1" | tr '\r\n' '  '; }

# setting FILE KEY: prints the last value of KEY, a basic regular expression, or nothing.
setting() { sed -n "s/^[[:space:]]*$2[[:space:]]*[=:[:space:]][[:space:]]*//p" "$1" | sed -n '$s/[[:space:]]*$//p'; }

has_reconfig() { setting "$1" reconfigEnabled | grep -qixE 'true|yes'; }

# data_directory FILE: prints the dataDir of these settings, under pando's unit.
data_directory() (
	data=$(setting "$1" dataDir)
	case $data in /*) printf '%s\n' "$data" ;; *) printf '%s\n' "/var/lib/pando/${data:-pando-data}" ;; esac
)

# Reads values of server lines, and prints the host of each in lower case.
host_of_line() { sed 's/^\[\([^]]*\)\].*/\L\1/; t; s/^\([^:]*\).*/\L\1/'; }

# wait_until SECONDS COMMAND...: repeats the command until it succeeds, and fails if the time runs out.
wait_until() {
	wait_deadline=$(($(date +%s) + $1))
	shift
	until "$@"; do
		[ "$(date +%s)" -lt $wait_deadline ] || return 1
		sleep 1
	done
}

# replace_file SOURCE TARGET [OPTION...]: copies the file, with these options of install(1), or with its own mode and
# owner if there are none. After a power failure TARGET is the old file or the new one, and once this has returned, the
# new one.
replace_file() (
	source=$1 target=$2 parent=$(dirname -- "$2")
	shift 2
	rm -f -- "$parent/.new" &&
		if [ $# = 0 ]; then set -- cp -p; else set -- install "$@"; fi && "$@" -- "$source" "$parent/.new" &&
		sync -- "$parent/.new" && mv -fT -- "$parent/.new" "$target" && sync -- "$parent"
)

# refuse_during_restore DIR: in these phases of restore.sh, the members that are empty could begin a tree of their own.
refuse_during_restore() {
	! grep -qsxE 'phase=(replace|start)' "$1/restore.progress" ||
		die "Nothing was done: the restore of $(setting "$1/restore.progress" source) is not finished." \
			"Run $1/restore again. If all its hosts have been replaced, remove $1/restore.progress"
}

# ---- Reaching the hosts ----

# hosts_of DIR: prints the names of its hosts, each followed by a space.
hosts_of() (
	for script in "$1"/hosts/*/install; do
		[ -e "$script" ] || die "$1 has no hosts; run this script in its setup directory"
		printf '%s ' "$(basename -- "${script%/install}")"
	done
)

# The directory with the sockets of shared connections, the password for sudo, and the hosts that ssh has not reached.
# Each may be empty.
sockets='' password='' down=''

# A command whose output is needed prints this first, to set it off from that of the host's login scripts.
OUTPUT_MARK=pando-output-follows

# Without the keepalive, a script would wait for hours for a host that has lost power.
ssh_options() {
	echo "-o ServerAliveInterval=15" \
		"${sockets:+-o ControlMaster=auto -o ControlPersist=300 -o ControlPath=$sockets/%C}"
}

# shellcheck disable=SC2046 # a list of options
ssh() { command ssh $(ssh_options) "$@"; }

# share_connections HOST: keeps one connection to each host until the script exits, unless the user's settings for this
# host do that already. A person then logs in only once. It also keeps $stage, since logind removes a user's files from
# /dev/shm soon after the last logout. Takes over the traps.
share_connections() {
	trap 'exit 130' HUP INT TERM
	! command ssh -G "$1" 2>/dev/null | grep -q '^controlpath' || return 0
	sockets=$(mktemp -d /tmp/pando-ssh-XXXXXX) || return 0
	trap close_connections EXIT
}

close_connections() {
	[ -n "$sockets" ] || return 0
	for socket in "$sockets"/*; do
		[ ! -S "$socket" ] || command ssh -S "$socket" -O exit unused 2>/dev/null || true
	done
	rm -rf "$sockets"
}

# sudo_with_password HOST QUOTED_ARGUMENTS_OF_SH
# shellcheck disable=SC2029 # the command is meant to be put together here
sudo_with_password() { printf '%s\n' "$password" | ssh -T "$1" "sudo -kS -p '' sh -c $2"; }

# read_secret PROMPT: prints what is typed at the terminal.
read_secret() (
	exec </dev/tty
	saved=$(stty -g)
	trap 'stty "$saved"; echo >/dev/tty' EXIT
	trap 'exit 130' HUP INT TERM
	stty -echo
	printf %s "$1" >/dev/tty
	IFS= read -r secret || true
	printf %s "$secret"
)

# ask_for_password HOST...: sets `password` if sudo needs one on any that is up. sudo itself remembers a password only
# for one terminal, and so would ask at every step.
ask_for_password() {
	for asking; do
		! has "$down" "$asking" || continue
		refusal=$(ssh -n -o ConnectTimeout=10 "$asking" 'env LC_ALL=C sudo -n sh -c :' 2>&1) && continue
		case $refusal in *"is required"*) ;; *) continue ;; esac
		if ! (exec </dev/tty) 2>/dev/null; then
			# It may authenticate in another way, such as with ssh's agent.
			as_root "$asking" : || die "sudo on $asking asks for a password; run this at a terminal"
			return
		fi
		until password=$(read_secret "[sudo] password on $asking: ") || exit; [ -z "$password" ] ||
			sudo_with_password "$asking" : 2>/dev/null; do
			say "sudo has rejected that. Try again, or press Enter to let it ask at each step." >&2
		done
		return
	done
}

# as_root HOST SCRIPT [ARGUMENT...]: runs the shell script there, and returns its status, or 255 if ssh fails. Where
# `password` does not do, sudo asks on standard output, so do not capture that; have the script write to $stage instead.
# With a terminal, only the host sees Ctrl-C, and ssh reports death by a signal as its own failure.
as_root() (
	target=$1 script="trap 'exit 130' INT; exec </dev/null; export PATH=$ROOT_PATH:\$PATH; $2" terminal=-n
	shift 2
	script=$(quote "$script" sh "$@")
	if [ -n "$password" ] && sudo_with_password "$target" : 2>/dev/null; then
		sudo_with_password "$target" "$script"
	else
		[ ! -t 0 ] || ssh -n "$target" 'sudo -n sh -c :' >/dev/null 2>&1 || terminal=-qt
		# shellcheck disable=SC2029 # as above
		ssh $terminal "$target" "sudo sh -c $script"
	fi
)

# open_stage HOST: creates the directory $stage there, for files on their way to or from as_root, whose terminal cannot
# carry them. It is in memory, and only the user who logs in can read it. Call this in a subshell, whose exit removes
# the directory. Returns 255 if ssh fails.
open_stage() {
	stage_host=$1 stage=/dev/shm/pando-install-$(od -An -N12 -tx1 /dev/urandom | tr -d ' ')
	ssh -n "$stage_host" "mkdir -m 700 $stage" || return
	trap close_stage EXIT
	trap 'exit 130' HUP INT TERM
}

close_stage() {
	ssh -n "$stage_host" "rm -rf $stage" || say "remove $stage on $stage_host, which may have private keys" >&2
}

# stage_file FILE NAME: copies the file to $stage/NAME.
# shellcheck disable=SC2029 # as above
stage_file() { ssh "$stage_host" "cat >$(quote "$stage/$2")" <"$1"; }

# unstage_file NAME FILE: copies $stage/NAME to the file.
unstage_file() { ssh -n "$stage_host" "echo $OUTPUT_MARK; cat $stage/$1" >"$2" && sed -i -- "0,/$OUTPUT_MARK/d" "$2"; }

# install_host DIR HOST ARGUMENT...: runs that host's script with these connections and this password, once the caller
# has checked the directory. The password goes through a pipe, since every program would inherit a variable.
install_host() (
	script=$1/hosts/$2/install
	shift 2
	exec 7<&0
	printf '%s\n' "$sockets" "$password" "$down" | sh "$script" --nested "$@" 8<&0 <&7 7<&-
)
