# Predicts what install_here would do, and with which status. A part of install_host.sh.
# shellcheck shell=sh disable=SC2154

# show_file NAME [SOURCE]
show_file() {
	if is_kept "$1"; then
		say "would keep $etc/$1, which has changed only on this host"
	elif ! cmp -s "${2:-$dir/$1}" "$etc/$1"; then
		say "would install $etc/$1"
		outcome=''
	fi
}

# The output ends up in tickets and logs, and so has no secrets.
show_differences() {
	each_file show_file
	show_file pando.conf "$conf"
	{ effective "$etc/pando.conf" | sed 's/^/- /' && effective "$conf" | sed 's/^/+ /'; } |
		sort -s -k 2 | uniq -u -s 2 | sort -t = -k 1.3,1 -k 1.1,1.1r |
		sed -E 's/^([^=]*(password|superDigest|backupCommand)=).*/\1(hidden)/I' |
		while IFS= read -r line; do say "  $line"; done
	if is_running && needs_restart; then
		say "these settings need a restart"
	elif [ -n "$outcome" ]; then
		say "the files are $outcome"
	fi
}

copy_to_trial() { rm -f "$trial/$1" && install -m 600 "$(merged "$1")" "$trial/$1"; }

# Has pandod check a likeness of what $etc would be.
try_settings() (
	trial=$(mktemp -d "$pending/trial-XXXXXX")
	trap 'rm -rf "$trial"' EXIT
	trap 'exit 130' HUP INT PIPE TERM
	[ ! -d "$etc" ] || find "$etc/" -mindepth 1 -maxdepth 1 ! -name pando.conf -exec ln -st "$trial" {} +
	each_file copy_to_trial
	tried=$conf
	if $changed && ! may_restart; then
		say "not checked: the new settings, which would have to wait"
		tried=$etc/pando.conf
	fi
	(umask 077 && sed "s|\([=:[:space:]]\)$etc/|\1$trial/|g" "$tried" >"$trial/pando.conf")
	[ ! -d /var/lib/pando ] || cd /var/lib/pando || exit
	check_settings "$trial" || die "pandod would reject this. Correct ensemble.conf or its files: $report"
	[ -n "$outcome" ] || say "not checked: what the unit's user and sandbox allow"
)

predict() {
	show_differences
	! needs_restart || changed=true
	if [ -n "$new_server" ]; then
		require_restart_is_safe "$new_server"
		say "not checked: whether $new_server installs, and accepts the settings"
		changed=true
	else
		require_pandod
		try_settings
	fi
	if ! is_running; then
		if should_start; then say "would start pandod"; else leave_stopped; fi
	elif $changed || $restart; then
		require_restart_is_safe "applying the settings"
		say "would restart pandod"
	fi
}
