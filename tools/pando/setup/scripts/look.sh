# Gathers facts for the planner, through ssh and without sudo; see tools/pando/lib/plan/facts.h. It needs admin.env.
# shellcheck shell=sh disable=SC2154

# read_setup DIR: sets setup, hosts, and former: the hosts whose lines are gone, but which may still be members.
read_setup() {
	# shellcheck source=/dev/null
	. "$1/admin.env"
	setup=$1 former=''
	hosts=$(hosts_of "$1") || exit
	for name in $(sed 's/^[^=]*=//' "$1/.members.applied" 2>/dev/null | host_of_line); do
		echo " $hosts" | grep -qiF " $name " || former="$former $name"
	done
}

# line_of HOST FILE...
line_of() (
	name=$1
	shift
	grep -hsiF -e "=$name:" -e "=[$name]:" "$@" || true
)

# with_port HOST PORT
with_port() { case $1 in *:*) echo "[$1]:$2" ;; *) echo "$1:$2" ;; esac }

# port_of HOST: a host that PANDO_SERVERS lacks gets the port of the last.
port_of() (
	entry=,$(with_port "$1" '') port=,$PANDO_SERVERS
	case $port in *"$entry"*) port=${port#*"$entry"} && echo "${port%%,*}" ;; *) echo "${port##*:}" ;; esac
)

# Reads server lines and settings, and prints the addresses to which they confine the client ports.
client_addresses() {
	sed -nE 's/^\s*(secureC|c)lientPortAddress\s*[=: ]\s*\[?([^] ]*).*/\2/p
		s/^server\.[^;]*;\[?([^];]*)\]?:[0-9]+(;.*)?$/\1/p'
}

# expect_name HOST: makes pando expect that host's certificate and principal, whichever address it connects to.
expect_name() {
	[ -z "${PANDO_TLS-}${PANDO_CA-}${PANDO_CERT-}" ] || [ -n "${PANDO_TLS_ANY_NAME-}" ] ||
		export PANDO_TLS_NAME="${PANDO_TLS_NAME:-$1}"
	case ${PANDO_KERBEROS:-0},${PANDO_KERBEROS_SERVICE-} in
	0, | */*) ;;
	*) export PANDO_KERBEROS_SERVICE="${PANDO_KERBEROS_SERVICE:-zookeeper}/$1" ;;
	esac
}

# For bash on a host: connects its input and output to port $0 of the first of the addresses that accepts. When
# either direction ends, so does the other; bash 4.2 has no `wait -n` for that.
# shellcheck disable=SC2016 # the host expands it
CONNECT='for address; do exec 3<>"/dev/tcp/$address/$0" || continue; echo '$OUTPUT_MARK'; cat <&0 >&3 & '\
'up=$! ; { trap "kill $up \$(jobs -p)" EXIT; cat <&3 & wait; } & wait $up; kill $! ; exit 0; done; exit 1'
# Passes on what follows the mark, and fails only if there is none: a command may close before the server's last bytes.
AFTER_MARK="{ while read -r line; do case \$line in *$OUTPUT_MARK) cat; exit 0 ;; esac; done; exit 1; }"

# via HOST COMMAND...: runs the command here, with that host's client port as PANDO_SERVERS, reached through ssh.
via() (
	name=$1
	shift
	addresses=$({ line_of "$name" "$setup/.members.applied" "$setup/.members"
		grep -s PortAddress "$setup/hosts/$name/pando.conf"; } | client_addresses)
	set -f
	# shellcheck disable=SC2086 # a list of addresses
	remote="exec bash --norc -c $(quote "$CONNECT" "$(port_of "$name")" $addresses "$name") 127.0.0.1"
	expect_name "$name"
	export name remote
	exec pando setup-relay \
		"exec 2>/dev/null 9<&-; ssh $(ssh_options) -T \"\$name\" \"\$remote\" | $AFTER_MARK" -- "$@"
)

# reach HOST...: logs in, one host after the other, and notes what no step changes. Adds those that fail to `down`.
reach() {
	for name; do
		found=$(ssh -n -o ConnectTimeout=10 "$name" "sh -c $(quote "PATH=$ROOT_PATH:\$PATH
			echo; echo machine \$(cat /proc/sys/kernel/random/boot_id /etc/machine-id 2>/dev/null)
			command -v pandod >/dev/null || echo bare")") || down="$down $name"
		note "host $name" "$(echo "$found" | grep -xE 'bare|machine [0-9a-f -]*')"
	done
}

# ask_server HOST
ask_server() {
	if has "$down" "$1"; then
		echo unreachable
		# No direct route is needed, but one that exists can show that a host is not lost.
		pando -s "$(with_port "$1" "$(port_of "$1")")" --timeout 2s setup-look 2>/dev/null || true
		return
	fi
	asked=0 active=0
	said=$(via "$1" pando setup-look 2>&1) || asked=$?
	if [ $asked = 0 ] && [ -n "$said" ]; then
		printf '%s\n' "$said"
		return
	fi
	ssh -n -o ConnectTimeout=10 "$1" 'systemctl -q is-active pandod' >/dev/null 2>&1 || active=$?
	case $active,$asked in
	[34],*) echo state stopped ;;
	255,*) echo unreachable ;;
	*,[08]) ;;
	*) printf 'state rejects\nreason %s\n' "$(one_line "$said")" ;;
	esac
}

# look_at HOST...: prints all server lines, and what these hosts say. They are asked at once, and each answer is one
# short write, so the answers do not mix.
look_at() (
	printf 'place %s\n' "${pando_original:-$setup}"
	for name in $hosts $former; do
		echo "host $name"
		! has "$hosts" "$name" || line_of "$name" "$setup/.members" | sed 's/^/wanted /'
		line_of "$name" "$setup/.members.applied" | sed 's/^/applied /'
	done
	for name; do
		{ printf 'host %s\n%s\n' "$name" "$(ask_server "$name")" | cat; } &
	done
	wait
)

# shellcheck disable=SC2086 # lists of hosts
look_at_all() { look_at $hosts $former; }

# read_list HOST: prints the facts about the member list.
read_list() {
	if list=$(via "$1" pando --linearizable get /zookeeper/config 2>&1); then
		echo has-list
		printf '%s\n' "$list" | sed -n 's/^server\./listed &/p; s/^version=/version /p'
	else
		printf 'error %s\n' "$(one_line "$list")"
	fi
}
