#!/bin/bash
# The image's entry point. It runs pandod with the container's settings, or any other command as it is:
#
#   (nothing)                      serve
#   --check, --restore FILE, ...   pandod with these options
#   zkServer.sh start-foreground   serve; this is the official ZooKeeper image's command
#   pando status                   another command

case "$*" in
'zkServer.sh start-foreground') set -- ;;
zkServer.sh* | zkCli.sh*)
	echo "$1 is not in this image: give no command to serve, or use pando; see pando(1)" >&2
	exit 2
	;;
pandod | 'pandod '*) shift ;;
esac

case "${1:--}" in
-*) ;;
*) exec "$@" ;;
esac

# The copy that --inspect serves must not get this member's ports and files.
for entry_name; do
	case "$entry_name" in
	--inspect | --inspect=*) exec pandod "$@" ;;
	esac
done

# ZooKeeper's scripts run in this shell, so the names here are ones that they will not use.
entry_options=("$@")
entry_dir=${ZOOCFGDIR:-${ZOO_CONF_DIR:-/conf}}

entry_fail() {
	echo "$*" >&2
	exit 1
}

entry_has() { [ -e "$1" ] || [ -L "$1" ]; }

# A directory that cannot be entered would be skipped, with all that its files enforce.
entry_check_directory() {
	[ -d "$1" ] && [ -x "$1" ] && return
	entry_fail "cannot enter $1 as user $(id -u); check its permissions, ZOO_CONF_DIR and ZOOCFGDIR"
}

# So would the files of a second one.
entry_check_unused() {
	[ -e "$1" ] && ! [ "$1" -ef "$entry_dir" ] || return 0
	entry_check_directory "$1"
	for entry_name in "${@:2}" zoo.cfg zookeeper-env.sh java.env; do
		entry_has "$1/$entry_name" || continue
		entry_fail "$1/$entry_name would be ignored, since the configuration directory is $entry_dir;" \
			"move it there, or correct ZOO_CONF_DIR and ZOOCFGDIR"
	done
}

# A command that fails may have been meant to set more. The status of a script as a whole is only its last line's.
# shellcheck disable=SC2317
entry_failed() {
	[ "$1" != "$0" ] || return 0
	echo "$1:$2: this command failed, so settings may be missing; correct or remove it" >&2
	kill -USR1 $$ # this may be a subshell
	exit 1
}

# Runs a script as zkEnv.sh does, and passes on what it sets.
entry_source() {
	entry_script=$1
	entry_has "$entry_script" || return 0
	bash -n "$entry_script" || entry_fail "cannot run $entry_script; correct or remove it"
	# After a comment, bash would skip all such lines.
	! LC_ALL=C grep -qa $'\r[^\r]' "$entry_script" ||
		entry_fail "$entry_script has lines that end in CR alone; convert them to LF"
	trap 'entry_failed "${BASH_SOURCE[0]}" "$LINENO"' ERR
	trap 'exit 1' USR1
	set -aE
	# shellcheck source=/dev/null
	. "$entry_script"
	set +aEeu
	trap - ERR USR1
}

entry_given=
for entry_name; do
	case "$entry_name" in
	-c* | --config | --config=*) entry_given=yes ;;
	esac
done

if [ -e "$entry_dir" ] || [ -n "${ZOOCFGDIR:-}${ZOO_CONF_DIR:-}" ]; then
	entry_check_directory "$entry_dir"
fi
# The official image reads /conf unless ZOOCFGDIR says otherwise, whatever ZOO_CONF_DIR is.
if [ -n "${ZOOCFGDIR:-}" ]; then
	entry_check_unused "${ZOO_CONF_DIR:-$entry_dir}" pando.conf
else
	entry_check_unused /conf
fi

# The order is that of zkEnv.sh, where each script may choose another directory or file.
export ZOOCFGDIR=$entry_dir
entry_source "$ZOOCFGDIR/zookeeper-env.sh"
[ "$ZOOCFGDIR" = "$entry_dir" ] || entry_check_directory "$ZOOCFGDIR"
ZOOCFG=$ZOOCFGDIR/${ZOOCFG:-zoo.cfg}
entry_source "$ZOOCFGDIR/java.env"
export PANDO_ENTRY_POINT=1

# A configuration file among the options replaces the one in the configuration directory.
if [ -n "$entry_given" ]; then
	exec pandod --env "${entry_options[@]}"
elif entry_has "$ZOOCFGDIR/pando.conf" && ! entry_has "$ZOOCFG" && [ "$ZOOCFG" = "$ZOOCFGDIR/zoo.cfg" ]; then
	exec pandod --env -c "$ZOOCFGDIR/pando.conf" "${entry_options[@]}"
elif entry_has "$ZOOCFGDIR/pando.conf" && ! [ "$ZOOCFG" -ef "$ZOOCFGDIR/pando.conf" ]; then
	entry_fail "$ZOOCFGDIR has both pando.conf and ${ZOOCFG##*/}; remove one of them"
elif entry_has "$ZOOCFG" || [ "$ZOOCFG" != "$entry_dir/zoo.cfg" ]; then
	exec pandod --env -c "$ZOOCFG" "${entry_options[@]}"
fi
exec pandod --env "${entry_options[@]}"
