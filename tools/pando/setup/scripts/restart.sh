# Decides whether a member may be restarted, and installs it from afar. A part of install_host.sh.
# shellcheck shell=sh disable=SC2154

# ---- On the host, as root ----

may_restart() { $safe || $force || ! is_running || is_empty; }

require_restart_is_safe() {
	if ! may_restart; then
		say "$1 needs a restart, and the other members are not known to have a quorum without this one." \
			"Repeat this when \`pando status\` succeeds, or accept an outage with --force" >&2
		exit $POSTPONED
	fi
}

# ---- On the administrator's machine ----

# One or two voters never have a quorum without one of them, so there it is enough that all serve.
can_be_spared() {
	case $(status "$address") in
	*'"mode":"observer"'* | *'"mode":"standalone"'* | *'"serves":false'*'"mode"'*) return 0 ;;
	*'"serves":true'*) ;;
	*) return 1 ;;
	esac
	all=$(status "$PANDO_SERVERS")
	serving=$(echo "$all" | grep -cE '"serves":true.*"mode":"(leader|follower)"')
	voters=$(echo "$all" | sed -n 's/.*"voters":\([0-9]*\).*/\1/p' | sort -n | tail -n 1)
	if [ -n "$voters" ]; then
		[ $((serving == voters || 2 * (serving - 1) > voters)) = 1 ]
	else
		# Without mntr, no member says how many vote.
		pando status >/dev/null 2>&1
	fi
}

copy_and_install() (
	open_stage "$host"
	# shellcheck disable=SC2029 # the command is meant to be put together here
	tar -chf - -C "$dir" . | ssh "$host" "tar -xmf - --no-overwrite-dir -C $stage"
	count=0
	for package; do
		count=$((count + 1))
		stage_file "$package" "$count.$kind"
		options="$options $stage/$count.$kind"
	done
	! can_be_spared || options="--safe $options"
	# The keys go even if the connection breaks.
	as_root "$host" "trap 'rm -rf $stage' EXIT HUP; sh $stage/install --here $options"
)

install_remotely() {
	[ -e "$dir/../../admin.env" ] || die "this is not in a setup directory; on the host itself, use --here"
	read_admin_env "$dir/../.."
	if $nested; then
		{ read -r sockets && IFS= read -r password; } <&8
	else
		refuse_during_restore "${dir%/hosts/*}"
		share_connections "$host"
		check_directory "${dir%/hosts/*}"
		ask_for_password "$host"
	fi
	address=$(address_of "$host")
	served=false
	! serves "$host" || served=true
	copy_and_install "$@"
	! $served || wait_until $PATIENCE_S serves "$host" ||
		die "it has not served for $PATIENCE_S seconds; see \`pando status\`"
}
