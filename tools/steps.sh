# shellcheck shell=bash disable=SC2034
# What tools/test and .ci/run share: steps that leave a log of results, work in the background, and the totals.
# Source it after tools/lib.sh.
# shellcheck source=tools/python.sh
. tools/python.sh
exec </dev/null
# A client or tool that is not installed is a failure, not a skip, where it could be installed.
! has_apt || export PANDO_REQUIRE_INTEROP=1

gcc_build=${BUILD:-build}
commit=$(git describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null) || commit=unknown

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
announce() { say "== [$(minutes $SECONDS)] $*"; }

# timed DIRECTORY LOG COMMAND...: runs a step, and keeps its duration for print_totals. Returns the command's status.
timed() {
	local start=$SECONDS status=0
	announce "$1: $2"
	"${@:3}" || status=$?
	mkdir -p "$1/meson-logs"
	printf '%7s  %s\n' "$(minutes $((SECONDS - start)))" "$1: $2" >"$1/meson-logs/$2.time"
	return $status
}

# expect_logs DIRECTORY LOG...: adds to the result logs that the totals are taken from. Each is named before its step
# starts, so that a step which never finishes is noticed.
logs=()
expect_logs() {
	local log
	mkdir -p "$1/meson-logs"
	for log in "${@:2}"; do
		rm -f "$1/meson-logs/$log".{json,time}
		logs+=("$1/meson-logs/$log.json")
	done
}

# run_tests DIRECTORY LOG [TEST | --OPTION=VALUE]...: runs those of meson that have not passed in this log.
run_tests() {
	timed "$1" "$2" tools/test_results.py run "$commit" "$1/meson-logs/$2.json" "${@:3}" ||
		die "the tests of $1 could not be run"
}

# pytest_in DIRECTORY ARGUMENT...
pytest_in() { BUILD=$1 "$PYTHON" -m pytest "${@:2}"; }

# run_pytest DIRECTORY LOG MARKERS [OPTION...]: the same for pytest. Its tests start real servers and have real
# timeouts. Builds use their idle time at low priority, but meson's tests, which fill the cores, run after them.
run_pytest() {
	local status=0
	timed "$1" "$2" pytest_in "$1" --no-build "--results=$1/meson-logs/$2.json" "--commit=$commit" \
		-m "$3" "${@:4}" || status=$?
	# 1 says that a test has failed, which the log shows too.
	((status <= 1)) || die "the tests of $1 could not be run"
}

# run_step DIRECTORY LOG COMMAND...: logs a command's status as if it were a test.
run_step() {
	local result=OK
	timed "$@" || result=FAIL
	printf '{"name": "%s", "result": "%s", "commit": "%s"}\n' "$2" "$result" "$commit" >"$1/meson-logs/$2.json"
}
passed() { grep -qs '"OK"' "$1/meson-logs/$2.json"; }

# build_for_tests DIRECTORY MARKERS OPTION...: builds the programs, and only what those tests of pytest and meson need.
build_for_tests() {
	local targets
	targets=$(targets_of_tests "$1" "${@:3}") || return
	mapfile -t targets < <(printf '%s' "$targets")
	ninja -C "$1" daemon/pandod tools/pando "${targets[@]}" && pytest_in "$1" --build-only -qq -m "$2"
}

# need_tests PACKAGE...: installs what every test needs, and these.
need_tests() {
	need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" "$@"
	need_python test
}

# For CI and the release, which share a directory of their own.
set_up_strict() { CC=$(compiler gcc) set_up "$gcc_build" -Dtests=true -Dwerror=true -Dc_args=-g1; }

# build_releases [VERSION...]: prints the paths of their servers, by default the last one's.
# shellcheck disable=SC2120
build_releases() { "$PYTHON" tests/lib/python/releases.py "$@"; }

# in_background FUNCTION: runs it at low priority. finish_background waits for it and prints its output.
background=
background_output=
in_background() {
	mkdir -p "$gcc_build/meson-logs"
	background_output=$gcc_build/meson-logs/$1.txt
	set -m # a process group of its own, so that all of it can be stopped
	(
		set +m
		renice -n 19 -p "$BASHPID" >/dev/null || true
		"$1"
	) >"$background_output" 2>&1 &
	background=$!
	set +m
}
finish_background() {
	announce "waiting for the background work"
	wait "$background" || true
	background=
	cat "$background_output"
}
trap '[[ -z $background ]] || kill -- "-$background" 2>/dev/null || true' EXIT

# Prints each step's time, what did not pass, and the totals. Fails unless all passed; a missing log is one failure.
print_totals() {
	announce "done; the steps, some of which ran side by side, took:"
	cat "${logs[@]/%.json/.time}" 2>/dev/null || true
	tools/test_results.py totals "$commit" "${logs[@]}"
}
