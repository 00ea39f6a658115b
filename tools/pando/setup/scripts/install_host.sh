#!/bin/sh
# usage: install [--restart] [--force] [--here] [PACKAGE.deb... | ARCHIVE.tar.gz...]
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
# Has the files restart and reload while the running server is owed one. A boot empties it.
pending=/run/pando-install
POSTPONED=75
PATIENCE_S=600
. tools/pando/setup/scripts/outdated.sh
. tools/pando/setup/scripts/restart.sh

# ---- On the host, as root ----

. tools/pando/setup/scripts/change_files.sh
. tools/pando/setup/scripts/install_software.sh

is_empty() { [ ! -e $etc/pando.conf ] || [ ! -e "$(data_directory $etc/pando.conf)/state.db" ]; }

# settings FILE: the lines that take a restart. With reconfig, a member that has data keeps the list with them, and
# needs only its own addresses.
settings() {
	[ -e "$1" ] || return 0
	members=
	! has_reconfig "$dir/pando.conf" || is_empty ||
		members="/^server\.$(setting "$dir/pando.conf" serverId)[=: ]/!d; s/:\(observer\|participant\)//I"
	sed -e 's/^#installed //; /^[[:space:]]*[#!]/d; /^[[:space:]]*$/d' -e "/^server\.[0-9]/{$members}" "$1" |
		sort -s -t = -k 1,1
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
			is_retired "$name" ||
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
	trusts $etc/ca.crt $etc/server.crt || return 0
	trusts "$dir/ca.crt" "$dir/server.crt" ||
		die "server.crt has expired or is not from a CA in ca.crt; run pando setup with --renew"
	if ! trusts $etc/ca.crt "$dir/server.crt" || ! trusts "$dir/ca.crt" $etc/server.crt; then
		die "this change of CA would cut the member off; nothing was changed." \
			"See \"Replace the CA\" in docs/operate/security.md"
	fi
}

# A server that was never enabled has only the package's sample.
check_edits() {
	is_running || systemctl -q is-enabled pandod 2>/dev/null || return 0
	edits=$({ settings $installed && settings "$dir/pando.conf" && echo '#' && settings $etc/pando.conf; } |
		awk -F '[=: ]' '$0 == "#" { own = 1; next } !own { known[$0] }
			own && !($0 in known) { printf " %s", $1 }')
	[ -z "$edits" ] || die "$etc/pando.conf has settings that would be lost:$edits." \
		"Copy them to ensemble.conf and run pando setup, or drop them with --force"
}

serials() {
	listing=$(openssl storeutl -noout -text -crls "$1" 2>/dev/null) || return
	echo "$listing" | grep 'Serial Number:' || true
}

# revokes_all OLD NEW: whether the second file of CRLs has those of the first, or at least their entries.
revokes_all() {
	[ -e "$1" ] && grep -qvxFf "$2" "$1" || return 0
	command -v openssl >/dev/null || die "the openssl command is needed to compare $1 with the new list; install it"
	old=$(serials "$1") && new=$(serials "$2") && ! printf %s "$old" | grep -qvxF -e "$new"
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
			in_use=$(setting $etc/pando.conf $key) next=$(setting "$dir/pando.conf" $key)
			[ ! -f "$dir/${next#"$etc/"}" ] || next=$dir/${next#"$etc/"}
			[ -z "$in_use" ] || { [ -f "$next" ] && revokes_all "$in_use" "$next"; } ||
				die_outdated DIR "it lacks this host's $key, or revocations in $in_use"
		done
	fi
}

# Two names of one machine must not become two members.
check_id() {
	[ -e $etc/pando.conf ] && ! is_empty && is_running || return 0
	own=$(setting $etc/pando.conf serverId) next=$(setting "$dir/pando.conf" serverId)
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

put_files() {
	for file in "$dir"/*; do
		case ${file##*/} in
		install | pando.conf | *.deb | *.tar.gz) ;;
		ca.crt | servers) put "$file" "${file##*/}" 644 ;;
		*) put "$file" "${file##*/}" 640 ;;
		esac
	done
	[ ! -e "$dir/$REVISIONS" ] || put "$dir/$REVISIONS" $REVISIONS 644
}

# The script of 0.6.0, in an old copy of the directory, drops only settings that it finds in this record.
put_settings() {
	put "$dir/pando.conf" pando.conf 640
	(umask 077 && sed '/^[^#!=]*crlFile/s/^/#installed /' "$dir/pando.conf" >$pending/settings)
	put $pending/settings ${installed##*/} 600
	rm $pending/settings
}

# Sets report. Only the unit's own file is checked inside the unit's sandbox. pandod would ignore a mistyped key.
check_settings() {
	report=$(pandod -c $etc/pando.conf --check 2>&1 </dev/null) || return
	$changed && may_restart || return 0
	case $report in *"unknown key"*) $force || return ;; esac
	printf '%s\n' "$report" | grep warn >&2 || true
}

# What is left in /etc/pando is what the next crash would start with. So settings that cannot take effect now are not
# installed, and files that pandod rejects are taken back.
install_configuration() {
	# systemd may start a failed server again at any moment, which must not change the decision halfway.
	is_running || safe=true
	[ "$(settings "$dir/pando.conf")" = "$(settings $etc/pando.conf)" ] || changed=true
	# An edit on the host may never have been applied.
	[ ! -e $installed ] || [ "$(settings "$dir/pando.conf")" = "$(settings $installed)" ] || changed=true
	[ ! -e $pending/restart ] || changed=true
	trap '' HUP INT PIPE
	put_files
	if ! $changed || may_restart; then
		put_settings
	fi
	try_change
	if ! check_settings; then
		end_change
		die "the previous settings are back. Correct ensemble.conf or its files, and run pando setup: $report"
	fi
	[ ! -d "$change" ] || : >$pending/reload
	! $changed || ! may_restart || : >$pending/restart
	accept_change
	for file in "$change"/new/*; do
		[ ! -e "$file" ] || say "installed $etc/${file##*/}"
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
run_server() {
	if is_running && ! $changed && ! $restart; then
		reload_server
		say "up to date"
	elif is_running || $restart || is_empty || { $changed && has_failed; }; then
		systemctl -q enable pandod
		sync -f /etc
		systemctl restart pandod || die "pandod does not start; see \`journalctl -u pandod\` there"
		say "pandod has started"
	elif has_failed; then
		say "pandod has failed; see \`journalctl -u pandod\` there. --restart starts it" >&2
		exit $POSTPONED
	else
		say "up to date, but pandod is stopped; --restart starts it"
	fi
	rm -f $pending/restart $pending/reload
}

install_here() {
	host=$(uname -n) PATH=$PATH:$ROOT_PATH
	[ "$(id -u)" = 0 ] || die "--here needs root"
	mkdir -p $pending
	exec 9<$pending
	flock -n 9 || die "another install is running on this host; try again when it has finished"
	end_change
	check_keys
	check_revision
	check_id
	if ! $force; then
		check_trust
		check_edits
	fi
	install_software "$@"
	command -v pandod >/dev/null ||
		die "pandod is not installed; name its packages as arguments, or its static archive"
	[ -d $etc ] || { install -d $etc && sync ${etc%/*}; }
	install_configuration
	run_server
}

here=false restart=false force=false safe=false nested=false changed=false options='' kind=''
for word; do
	shift
	case $word in
	-h | --help) show_usage ;;
	--here) here=true ;;
	--restart) restart=true options="$options $word" ;;
	--force) force=true options="$options $word" ;;
	--safe) safe=true ;;
	--nested) nested=true ;;
	*.deb | *.tar.gz)
		[ -f "$word" ] || die "$word: no such package"
		case $kind:$word in
		:*.deb | deb:*.deb) kind=deb ;;
		:*.gz | tar.gz:*.gz) kind=tar.gz ;;
		*) die "$word: name either packages or archives" ;;
		esac
		set -- "$@" "$(realpath -- "$word")"
		;;
	*) die "$word: expected --restart, --force, --here, a .deb file or a .tar.gz file; see pando-setup(1)" ;;
	esac
done
if $here; then
	install_here "$@"
else
	install_remotely "$@"
fi
