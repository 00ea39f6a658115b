# shellcheck shell=bash
# Helpers of the installation tests, and the check that both run on an installed pando.
set -euo pipefail

fail() {
	printf 'FAILED: %s\n' "$*" >&2
	exit 1
}

# expect WHAT WANTED GOT
expect() {
	[[ $3 == "$2" ]] || fail "$1: expected '$2', got '$3'"
	printf 'ok - %s\n' "$1"
}

# need PROGRAM...: skip the test if one is missing. CI installs them all, and there a skip is a failure.
need() {
	local program
	for program; do
		command -v "$program" >/dev/null && continue
		[[ ${PANDO_REQUIRE_INTEROP:-} != 1 ]] || fail "$program is not installed"
		printf 'SKIPPED: %s is not installed\n' "$program"
		exit 77
	done
}

# Sets $work to a temporary directory that is removed on exit.
make_work_dir() {
	work=$(mktemp -d -t pando-install-XXXXXX)
	trap 'rm -rf "$work"' EXIT
}

# isolated COMMAND...: run it in new mount, network and process namespaces. Its mounts and servers end with it,
# and the default client port is free.
isolated() {
	local flags=(--mount --net --pid --fork --kill-child --mount-proc)
	((EUID == 0)) || flags+=(--map-root-user)
	if ! unshare "${flags[@]}" true; then
		printf 'SKIPPED: this system does not allow creating namespaces\n'
		exit 77
	fi
	unshare "${flags[@]}" "$@"
}

# guide_example SOURCE_DIR: print the guide's first C example.
guide_example() {
	awk '/^```/ && inside { exit } inside { print } /^```c$/ { inside = 1 }' "$1/docs/use/linking.md"
}

# check_guides DIRECTORY: the guides are installed there, and every file that they link to is too.
check_guides() {
	local page link dead=()
	[[ -s $1/README.md && -s $1/docs/start/getting-started.md ]] || fail "$1 has no guides"
	for page in "$1"/*.md "$1"/docs/*/*.md; do
		while read -r link; do
			[[ $link == *://* || -e ${page%/*}/$link ]] || dead+=("${page##*/}:$link")
		done < <(grep -oP '\]\(\K[^)#\s]+' "$page")
	done
	expect "the installed guides have no dead links" "" "${dead[*]}"
}

# check_archives LIBDIR: each static archive defines the global names that its shared library exports, and no others.
check_archives() {
	local library names
	for library in "$1"/libpando{,-recipes}; do
		names=$(nm -gj --defined-only "$library.a" | sort)
		expect "${library##*/}.a exposes only the API" \
			"$(nm -Dj --defined-only "$library.so" | grep -o '^pando_\w*' | sort)" "$names"
	done
}

# start_server COMMAND...: start pandod in the background, set $server, and wait until it serves.
start_server() {
	ip link set lo up
	: >server.log
	"$@" 2>>server.log &
	server=$!
	until grep -q 'serving on 127.0.0.1:2181,' server.log; do
		kill -0 "$server" 2>/dev/null || fail "the server did not start: $(cat server.log)"
		sleep 0.05
	done
}

stop_server() {
	kill "$server"
	wait "$server" || fail "the server did not stop cleanly: $(cat server.log)"
}

# use_installation PREFIX: use the running server through the command and through example.c, and build the
# installed examples. Only PATH and PKG_CONFIG_PATH may say where pando is.
use_installation() {
	local flags example
	# A user has none of the development packages that pando was built with.
	mkdir -p own-modules
	cp "$(pkg-config --variable=pcfiledir libpando)"/libpando*.pc own-modules
	local -x PKG_CONFIG_LIBDIR=$PWD/own-modules
	pando create /installed yes >/dev/null
	expect "the command writes and reads" yes "$(pando get /installed)"
	expect "it runs a job under a lock" yes "$(pando lock /job -- pando get /installed)"
	expect "and as the leader" yes "$(pando elect /service -- pando get /installed)"

	read -ra flags < <(pkg-config --define-variable=prefix="$1" --cflags --libs libpando)
	cc -Wall -Werror -o example example.c "${flags[@]}"
	local before
	before=$(pando ls /)
	./example || fail "the guide's example exits with status $?"
	[[ $(pando ls /) != "$before" ]] || fail "the guide's example created no znode"
	printf "ok - the guide's example runs\n"

	read -ra flags < <(pkg-config --define-variable=prefix="$1" --cflags --libs libpando-recipes)
	for example in "$1"/share/doc/pando/examples/*.c; do
		cc -pthread -o recipe "$example" "${flags[@]}"
		expect "${example##*/} finds both libraries" 2 "$(ldd recipe | grep -c "libpando.* => /")"
	done
}
