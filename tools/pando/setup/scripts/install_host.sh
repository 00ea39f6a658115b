#!/bin/sh
# usage: install [--restart] [--force] [--dry-run] [--here] [PACKAGE.deb... | ARCHIVE.tar.gz...]
#
# Installs this directory on the host that it is named after, with ssh and sudo; see pando-setup(1). It can be run any
# number of times, and never bootstraps an ensemble. pando setup rewrites it.
set -eu
. tools/pando/setup/scripts/library.sh
dir=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
host=${dir##*/}
etc=/etc/pando
# What this script last installed as pando.conf, to tell edits on the host from changes to this directory.
installed=$etc/.installed.conf
# Has the files restart and reload while the running server is owed one, and trusts-ca while it reads ca.crt although
# its settings may no longer say so. A boot empties it.
pending=/run/pando-install
POSTPONED=75
PATIENCE_S=600
. tools/pando/setup/scripts/outdated.sh
. tools/pando/setup/scripts/look.sh
. tools/pando/setup/scripts/act.sh
. tools/pando/setup/scripts/restart.sh

# ---- On the host, as root ----

. tools/pando/setup/scripts/change_files.sh
. tools/pando/setup/scripts/dry_run.sh
. tools/pando/setup/scripts/install_software.sh
. tools/pando/setup/scripts/merge_files.sh

is_empty() { [ ! -e $etc/pando.conf ] || [ ! -e "$(data_directory $etc/pando.conf)/state.db" ]; }

# Sets conf. An adopted host's own settings may rely on a myid or a dynamicConfigFile, which are lost with its data.
choose_settings() {
	conf=$dir/pando.conf
	[ -e "$dir/.complete.conf" ] || return 0
	if { is_empty && ! is_running; } || grep -qs 'where pando setup keeps them' $etc/pando.conf; then
		conf=$dir/.complete.conf
	fi
}

# effective FILE: KEY=VALUE for the last line with each key, sorted.
effective() {
	[ -e "$1" ] || return 0
	awk '{ sub(/^#installed /, ""); sub(/^[ \t]+/, ""); sub(/\r$/, "") }
		line == "" && /^([#!]|$)/ { next }
		{ line = line $0 }
		line ~ /(^|[^\\])(\\\\)*\\$/ { sub(/\\$/, "", line); next }
		{ take() }
		function take() {
			sub(/^zookeeper\./, "", line); key = line; sub(/[ \t=:].*/, "", key)
			sub(/^[^ \t=:]*[ \t]*[=:]?[ \t]*/, "", line); value[key] = line; line = ""
		}
		END { if (line != "") take(); for (key in value) print key "=" value[key] }' "$1" | sort
}

# settings FILE: those that take a restart. With reconfig, a member that has data keeps the list with them, and
# needs only its own addresses.
settings() {
	members=
	! has_reconfig "$conf" || is_empty ||
		members="/^server\.$(setting "$conf" serverId)[=: ]/!d; s/:\(observer\|participant\)//I"
	effective "$1" | sed "/^server\.[0-9]/{$members}"
}

trusts() { pando cert check --ca "$1" "$2" >/dev/null 2>&1; }

# is_retired NAME: whether that is the backup key, and this directory keeps it under another name.
is_retired() {
	[ "$1" = backup.key ] || return 1
	for old in "$dir"/backup-*.key; do
		! cmp -s "$old" "$etc/$1" || return 0
	done
	return 1
}

check_keys() {
	for file in "$dir"/*.key; do
		name=${file##*/}
		[ "$name" = server.key ] || [ ! -e "$etc/$name" ] || cmp -s "$file" "$etc/$name" ||
			is_retired "$name" || is_kept "$name" ||
			die "$etc/$name is another key, and is never overwritten; nothing was changed." \
				"If you have made the setup directory again, see \"The setup directory is lost\"" \
				"in docs/operate/incidents.md"
	done
}

# The members change one at a time, so old and new files must admit each other. A stopped, empty one loses nothing.
check_trust() {
	is_running || ! is_empty || return 0
	[ -e $etc/server.crt ] && [ -e "$dir/server.crt" ] && [ -e "$dir/ca.crt" ] || return 0
	command -v pando >/dev/null ||
		die "the pando command is needed to check the certificates; install it, or use --force"
	old_cas=$etc/ca.crt new_cas=$(merged ca.crt) certificate=$(merged server.crt)
	[ ! -e $etc/$TRUST ] || trusts_ca_file $etc/pando.conf || old_cas=$etc/$TRUST
	[ ! -e "$dir/$TRUST" ] || trusts_ca_file "$conf" || new_cas=$(merged $TRUST)
	trusts $old_cas $etc/server.crt || return 0
	trusts "$new_cas" "$certificate" ||
		die "server.crt has expired or is not from a CA in ca.crt; run pando setup with --renew"
	if ! trusts $old_cas "$certificate" || ! trusts "$new_cas" $etc/server.crt; then
		die "this change of CA would cut the member off; nothing was changed." \
			"See \"Replace the CA\" in docs/operate/security.md"
	fi
}

# A server that was never enabled has only the package's sample.
check_edits() {
	is_running || systemctl -q is-enabled pandod 2>/dev/null || return 0
	edits=$({ settings $installed && settings "$dir/pando.conf" && settings "$conf" && echo '#' &&
		settings $etc/pando.conf; } |
		awk -F '[=: ]' '$0 == "#" { own = 1; next } !own { known[$0] }
			own && !($0 in known) { printf " %s", $1 }')
	[ -z "$edits" ] || die "$etc/pando.conf has settings that would be lost:$edits." \
		"Copy them to ensemble.conf, or drop them with --force"
}

# Not even --force gets past this, since it is also the way to accept an outage.
check_revision() {
	if [ -s $etc/$REVISIONS ]; then
		[ -e "$dir/$REVISIONS" ] ||
			die "$dir/$REVISIONS is missing; copy the whole directory, with its hidden files"
		grep -qxF -- "$(tail -n 1 $etc/$REVISIONS)" "$dir/$REVISIONS" ||
			die_outdated DIR "this host has files from another copy of it"
	elif [ -e $etc/pando.conf ]; then
		for key in ssl.crlFile ssl.quorum.crlFile; do
			in_use=$(setting $etc/pando.conf $key)
			[ -z "$in_use" ] || [ "$in_use" = "$(setting "$conf" $key)" ] ||
				die_outdated DIR "it lacks this host's $key"
		done
	fi
}

# Two names of one machine must not become two members.
check_id() {
	[ -e $etc/pando.conf ] && ! is_empty && is_running || return 0
	own=$(setting $etc/pando.conf serverId) next=$(setting "$conf" serverId)
	[ -n "$own" ] || own=$(cat "$(data_directory $etc/pando.conf)/myid" 2>/dev/null) || true
	[ "${own:-$next}" = "${next:-$own}" ] ||
		die "this host runs as server $own, and cannot become server $next; correct its line in ensemble.conf"
}

is_running() { systemctl -q is-active pandod; }

# put SOURCE NAME MODE
put() {
	if ! cmp -s "$1" "$etc/$2"; then
		add_to_change "$@"
	elif [ "$(stat -Lc %a "$etc/$2")" != "$3" ]; then
		chgrp pando "$etc/$2"
		chmod "$3" "$etc/$2"
		sync "$etc/$2"
	fi
}

put_file() {
	if is_kept "$1"; then
		say "kept $etc/$1, which has changed only on this host"
	elif [ "$1" = ca.crt ] && is_moving_trust; then
		: >$pending/trusts-ca
		put "$dir/$TRUST" "$1" 644
	else
		case $1 in
		ca.crt | "$TRUST" | servers) put "$dir/$1" "$1" 644 ;;
		*) put "$dir/$1" "$1" 640 ;;
		esac
	fi
}

# put_record NAME COMMAND...: installs what the command prints.
put_record() {
	(umask 077 && shift && "$@" >$pending/record)
	put $pending/record "$1" 600
	rm $pending/record
}

put_files() {
	each_file put_file
	put_record $FILES each_file file_version
	[ ! -e "$dir/$REVISIONS" ] || put "$dir/$REVISIONS" $REVISIONS 644
}

put_settings() {
	put "$conf" pando.conf 640
	put_record ${installed##*/} cat "$conf"
}

# check_settings DIRECTORY: sets report. Only the unit's own file is checked inside the unit's sandbox. pandod would
# ignore a mistyped key.
check_settings() {
	accepted=true
	report=$(pandod -c "$1/pando.conf" --check 2>&1 </dev/null) || accepted=false
	report=$(printf '%s\n' "$report" | sed "s|$1|$etc|g")
	$accepted || return
	$changed && may_restart || return 0
	case $report in *"unknown key"*) $force || return ;; esac
	printf '%s\n' "$report" | grep warn >&2 || true
}

# An edit on the host may never have been applied, so the record counts too.
needs_restart() {
	next=$(settings "$conf")
	[ -e $pending/restart ] || [ "$next" != "$(settings $etc/pando.conf)" ] ||
		{ [ -e $installed ] && [ "$next" != "$(settings $installed)" ]; }
}

# What is left in /etc/pando is what the next crash would start with. So settings that cannot take effect now are not
# installed, and files that pandod rejects are taken back.
install_configuration() {
	# systemd may start a failed server again at any moment, which must not change the decision halfway.
	is_running || safe=true
	! needs_restart || changed=true
	merge_files # again, since packages take a while
	refuse_conflicts
	trap '' HUP INT PIPE
	put_files
	if ! $changed || may_restart; then
		put_settings
	fi
	try_change
	if ! check_settings $etc; then
		end_change
		[ "$kept" = / ] || say "to get the directory's version of a kept file, remove it on the host" >&2
		die "the previous settings are back. Correct ensemble.conf or its files: $report"
	fi
	[ ! -d "$change" ] || : >$pending/reload
	! $changed || ! may_restart || : >$pending/restart
	accept_change
	for file in "$change"/new/*; do
		[ -e "$file" ] || continue
		say "installed $etc/${file##*/}"
		outcome=updated
	done
	end_change
	if { $changed || $restart; } && ! may_restart; then
		reload_server
		require_restart_is_safe "applying the settings"
	fi
}

# A unit that was written by hand may have no ExecReload.
reload_server() {
	[ -e $pending/reload ] || return 0
	if [ "$(systemctl show --value -p CanReload pandod)" = no ]; then
		systemctl kill -s HUP --kill-who=main pandod
	else
		systemctl reload pandod
	fi
	rm $pending/reload
}

has_failed() { [ "$(systemctl show --value -p ActiveState pandod)" != inactive ]; }

# A member with data may have been stopped for a reason, such as a standby's promotion. An empty one can do no harm.
should_start() { $restart || is_empty || { $changed && has_failed; }; }

leave_stopped() {
	if has_failed; then
		say "pandod has failed; see \`journalctl -u pandod\` there. --restart starts it" >&2
		exit $POSTPONED
	fi
	say "${outcome:+$outcome, but }pandod is stopped; --restart starts it"
}

run_server() {
	if is_running && ! $changed && ! $restart; then
		reload_server
		say "$outcome"
	elif is_running || should_start; then
		systemctl -q enable pandod
		sync -f /etc
		systemctl restart pandod || die "pandod does not start; see \`journalctl -u pandod\` there"
		say "pandod has started"
	else
		leave_stopped
	fi
	rm -f $pending/restart $pending/reload
}

# Once pandod has its own trust store, clients get a ca.crt without revocations, which some of them cannot parse.
finish_moving_trust() {
	[ -e $pending/trusts-ca ] && ! trusts_ca_file $etc/pando.conf || return 0
	cmp -s "$dir/ca.crt" $etc/ca.crt || replace_file "$dir/ca.crt" $etc/ca.crt -m 644 -g pando
	rm $pending/trusts-ca
}

require_pandod() {
	command -v pandod >/dev/null ||
		die "pandod is not installed; name its packages as arguments, or its static archive"
}

software() { dpkg-query -W 'pando*' 'libpando*' 2>/dev/null || true; }

install_here() {
	host=$(uname -n) PATH=$PATH:$ROOT_PATH
	[ "$(id -u)" = 0 ] || die "--here needs root"
	mkdir -p $pending
	exec 9<$pending
	flock -n 9 || die "another install is running on this host; try again when it has finished"
	outcome='up to date'
	$dry_run || end_change
	choose_settings
	merge_files
	check_keys
	check_id
	check_revision
	check_software "$@"
	if ! $force; then
		check_trust
		check_edits
	fi
	refuse_conflicts
	if $dry_run; then
		$check || predict
		return
	fi
	had=$(software)
	install_software "$@"
	[ "$had" = "$(software)" ] || outcome=updated
	require_pandod
	[ -d $etc ] || { install -d $etc && sync ${etc%/*}; }
	install_configuration
	run_server
	finish_moving_trust
}

here=false restart=false force=false safe=false nested=false changed=false options='' kind=''
for word; do
	shift
	case $word in
	-h | --help) show_usage ;;
	--here) here=true ;;
	--restart) restart=true options="$options $word" ;;
	--force) force=true options="$options $word" ;;
	--dry-run) dry_run=true options="$options $word" ;;
	--safe) safe=true ;;
	--nested) nested=true ;;
	--unsafe) judged=true ;;
	--check) check=true ;;
	*.deb | *.tar.gz)
		[ -f "$word" ] || die "$word: no such package"
		case $kind:$word in
		:*.deb | deb:*.deb) kind=deb ;;
		:*.gz | tar.gz:*.gz) kind=tar.gz ;;
		*) die "$word: name either packages or archives" ;;
		esac
		set -- "$@" "$(realpath -- "$word")"
		;;
	*) die "$word: expected --restart, --force, --dry-run, --here, or a .deb or .tar.gz file; see pando-setup(1)" ;;
	esac
done
if $here; then
	install_here "$@"
	await_return
else
	$nested || [ ! -e "$dir/../../admin.env" ] || run_setup "${dir%/hosts/*}"
	install_remotely "$@"
fi
