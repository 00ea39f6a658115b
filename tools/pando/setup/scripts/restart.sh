# Has the planner say whether a member may be restarted, and installs it from afar. A part of install_host.sh.
# shellcheck shell=sh disable=SC2154,SC2034,SC2030,SC2031 # it shares variables, and its steps run in a subshell

# ---- On the host, as root ----

# `judged` says whether `safe` is settled. The administrator's machine does that with --safe or --unsafe.
judged=false served=false

# The member's server lines, where its own ends in "(this one)". A standalone server may have none.
own_lines() (
	checked=$(pandod -c "$etc/pando.conf" --check 2>/dev/null </dev/null) || exit
	echo "$checked" | grep '^server\.' || echo "server.0=127.0.0.1:2888 (this one)"
)

# own_setting KEY...: the value of the first that this member has.
own_setting() { for key; do setting "$etc/pando.conf" "\(zookeeper\.\)\?$key"; done | sed 1q; }

# ask_peer LINE ARGUMENT...: runs pando for the member with that line, as this member's settings describe its port.
ask_peer() (
	line=${1%% *} name=$(echo "${1#*=}" | host_of_line) is_own=false
	case $1 in *"(this one)") is_own=true ;; esac
	shift
	address=$({ echo "$line" && $is_own && grep PortAddress "$etc/pando.conf"; } | client_addresses | sed -n '$p')
	case $address in '' | 0.0.0.0 | :: | '*') address=$name ;; esac
	port=$(echo "$line" | cut -s -d ';' -f 2 | sed 's/.*://') secure=$(echo "$line" | cut -s -d ';' -f 3)
	port=${port:-$(own_setting clientPort)} secure=${secure:-$(own_setting secureClientPort)}
	if [ -z "$port" ] && [ -n "$secure" ]; then
		port=${secure##*:}
		export PANDO_TLS=1 PANDO_CA="${PANDO_CA:-$(own_setting ssl.caFile ssl.trustStore.location)}"
		if [ -z "${PANDO_CERT-}" ] && ! own_setting ssl.clientAuth | grep -qixE 'want|none'; then
			PANDO_CERT=$(own_setting ssl.certFile ssl.keyStore.location)
			PANDO_KEY=$(own_setting ssl.keyFile)
			export PANDO_CERT PANDO_KEY
		fi
		# Its own line may have a wildcard for a name.
		if $is_own; then export PANDO_TLS_ANY_NAME=1; else expect_name "$name"; fi
	fi
	pando -s "$(with_port "$address" "${port:-2181}")" "$@" 2>/dev/null </dev/null
)

# serves_here LINES: status 11 is for a server that serves while something else is wrong.
serves_here() { ask_peer "$(echo "$1" | grep -F '(this one)')" status >/dev/null || [ $? = 11 ]; }

look_from_here() {
	echo goal restart
	echo "$1" | while read -r line; do
		printf 'host %s\napplied %s\n' "${line%%=*}" "${line%% *}"
		case $line in *"(this one)") echo target ;; esac
		ask_peer "$line" setup-look || true
	done
}

# plan_here LINES: sets `planned` to the steps, and fails if they are to wait.
plan_here() {
	planned=$(look_from_here "$1" | pando setup-plan) || true
	! echo "$planned" | grep -q '^wait '
}

judge_here() {
	judged=true
	lines=$(own_lines) || return
	! serves_here "$lines" || served=true
	wait_until 30 plan_here "$lines" || true
	echo "$planned" | sed -n 's/^say - //p' >&2
	! echo "$planned" | grep -q '^install .* --safe$' || safe=true
}

# A tool may run --here on all hosts at once, where each would find that it can be spared. So that takes --restart.
may_restart() { $safe || $force || ! is_running || is_empty || { ! $judged && $restart && judge_here && $safe; }; }

require_restart_is_safe() {
	! may_restart || return 0
	if $judged; then
		say "$1 needs a restart, and the other members are not known to have a quorum without this one." \
			"Repeat this when they serve, or accept an outage with --force" >&2
	else
		say "$1 needs a restart. Repeat this with --restart, on one host at a time," \
			"or accept an outage with --force" >&2
	fi
	exit "$POSTPONED"
}

# The second look of --here, so that a tool goes on to the next member only when this one is back.
await_return() {
	! $served || wait_until "$PATIENCE_S" serves_here "$(own_lines)" ||
		die "it has not served for $PATIENCE_S seconds; see \`pando status\`"
}

# ---- On the administrator's machine ----

# --check is a dry run that prints only its refusals, for DIR/install.
check=false

# copy_and_install PACKAGE...: it looks only after the copying, which may take long.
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
	if $check; then step_install "$host" "--check --dry-run >/dev/null"; else follow_plan; fi
)

# The others matter to the second look only if the member does not speak for itself.
gather_facts() {
	if ! $begun || [ -n "$waiting_for" ]; then look_at_all; else look_at "$host"; fi
	printf '%s\n' "goal restart" "host $host" target
	flag yes "$safe"
	flag restart "$restart"
}

# The keys go even if the connection breaks.
step_install() { as_root "$1" "trap 'rm -rf $stage' EXIT HUP; sh $stage/install --here $options $2"; }

install_remotely() {
	[ -e "$dir/../../admin.env" ] || die "this is not in a setup directory; on the host itself, use --here"
	read_setup "${dir%/hosts/*}"
	if $nested; then
		{ read -r sockets && IFS= read -r password && read -r down; } <&8
	else
		refuse_during_restore "$setup"
		share_connections "$host"
		# shellcheck disable=SC2086 # lists of hosts
		reach $hosts $former
		check_directory "$setup"
		ask_for_password "$host"
		check_crls "$setup"
	fi
	copy_and_install "$@"
}
