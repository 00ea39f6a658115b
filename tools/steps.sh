# shellcheck shell=bash disable=SC2034
# What tools/test and .ci/run share: steps that leave a log of results, work in the background, and the totals.
# Source it after tools/lib.sh.
exec </dev/null
# A client or tool that is not installed is a failure, not a skip, where it could be installed.
! has_apt || export PANDO_REQUIRE_INTEROP=1

gcc_build=${BUILD:-build-gcc}

# Tests that start real servers spend most of their time waiting. They run in the foreground, while builds and
# CPU-bound tests use the idle time at low priority. These suites tell the two kinds apart.
server_suites=(fast proc docs client recipes interop)
waiting_suites=("${server_suites[@]}" threads tsan)
waiting_tests=("${waiting_suites[@]/#/--suite=}")
waiting_jobs=(--num-processes $((2 * $(nproc) + 1)))
cpu_bound_tests=("${waiting_suites[@]/#/--no-suite=}")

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

# run_tests DIRECTORY LOG [MESON TEST OPTION...]
run_tests() {
	timed "$1" "$2" plain_addresses meson test -C "$1" --no-rebuild --logbase "$2" --print-errorlogs "${@:3}" ||
		# If meson itself failed, its log may hold only successes.
		grep -qsE '"result": "(FAIL|ERROR|TIMEOUT)"' "$1/meson-logs/$2.json" ||
		printf '{"name": "meson test (%s)", "result": "FAIL"}\n' "$2" >>"$1/meson-logs/$2.json"
}

# run_step DIRECTORY LOG COMMAND...: logs a command's status as if it were a test.
run_step() {
	local result=OK
	timed "$@" || result=FAIL
	printf '{"name": "%s", "result": "%s"}\n' "$2" "$result" >"$1/meson-logs/$2.json"
}
passed() { grep -qs '"OK"' "$1/meson-logs/$2.json"; }

# build_for_tests DIRECTORY OPTION...: builds the programs, and only the tests that the options select.
build_for_tests() {
	local targets
	targets=$(targets_of_tests "$@") || return
	mapfile -t targets < <(printf '%s' "$targets")
	ninja -C "$1" daemon/pandod tools/pando "${targets[@]}"
}

# in_background FUNCTION: runs it at low priority. finish_background waits for it and prints its output.
background=
background_output=
in_background() {
	mkdir -p "$gcc_build/meson-logs"
	background_output=$gcc_build/meson-logs/$1.txt
	set -m # a process group of its own, so that all of it can be stopped
	(
		set +m
		renice -n 15 -p "$BASHPID" >/dev/null || true
		export CK_TIMEOUT_MULTIPLIER=3
		"$1"
	) >"$background_output" 2>&1 &
	background=$!
	set +m
}
finish_background() {
	announce "waiting for the CPU-bound work"
	wait "$background" || true
	background=
	cat "$background_output"
}
trap '[[ -z $background ]] || kill -- "-$background" 2>/dev/null || true' EXIT

# Prints each step's time, what did not pass, and the totals. Fails unless all passed; a missing log is one failure.
print_totals() {
	announce "done; the steps, some of which ran side by side, took:"
	cat "${logs[@]/%.json/.time}" 2>/dev/null || true
	tools/test_results.py totals "${logs[@]}"
}
