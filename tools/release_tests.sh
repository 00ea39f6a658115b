# shellcheck shell=bash disable=SC2154 # a part of tools/test
# tools/test --release and --long. They have the same stages, of which the first, the gate, runs a selection. Each stage
# has a log, to which every run adds its results.
STAGES=(packages slow hosts apps lint address thread fuzz long bad-days)

# The gate has 150 minutes on two cores, and docs/internals/testing.md gives each stage's share. To add a test, take
# another out. Those of pytest have the marker gate, with their stage. Those of meson stand here, and must be in one of
# their stage's suites; tests/tidy checks only that they exist.
thread_selection=(test_peers)
long_selection=('sim fresh seeds')
sweeps=(test_db_rot test_log-long test_start-long 'sim raft long')

is_gate() { [[ $kind == release ]]; }

# resume_tests DIRECTORY LOG JOBS OPTION...: runs those of the selected tests that have not passed.
resume_tests() {
	run_tests "$1" "$log_prefix-$2" "--num-processes=$3" --timeout-multiplier=10 "${@:4}"
	logs+=("$1/meson-logs/$log_prefix-$2.json")
}

# resume_pytest DIRECTORY LOG JOBS MARKERS [OPTION...]: the same for pytest.
resume_pytest() {
	pytest_in "$1" --build-only -qq -m "$4" || die "the build failed"
	run_pytest "$1" "$log_prefix-$2-pytest" "$4" "--jobs=$3" "${@:5}"
	logs+=("$1/meson-logs/$log_prefix-$2-pytest.json")
}

# selected MARKERS: prints them, or for the gate its selection for this stage.
selected() { if is_gate; then say "gate(stage='$stage')"; else say "$1"; fi; }

# resume_step COMMAND...
resume_step() {
	passed "$gcc_build" "$log_prefix-$stage" || run_step "$gcc_build" "$log_prefix-$stage" "$@"
	logs+=("$gcc_build/meson-logs/$log_prefix-$stage.json")
}

skip_stage() {
	expect_logs "$gcc_build" "skipped-$stage"
	printf '{"name": "%s", "result": "SKIP", "skips": [["", "%s"]]}\n' "$stage" "$1" >"${logs[-1]}"
}

# measure_bad_days COUNT OPTION...: beside that many of the last releases.
measure_bad_days() {
	local versions servers
	mapfile -t versions < <(tail -n "$1" tests/proc/released/releases.txt | cut -d' ' -f1)
	mapfile -t servers < <(build_releases "${versions[@]}")
	((${#servers[@]} == $1)) || die "releases ${versions[*]} could not be built; that needs the git history"
	"$PYTHON" tests/bench/bad_days.py --build "$gcc_build" "${@:2}" "${servers[@]}"
}

# No earlier pass counts, since the files may have been built again.
packages_stage() {
	timed "$gcc_build" build-packages "$PYTHON" tests/lib/python/shipped.py debian amd64 arm64
	rm -f "$gcc_build/meson-logs/$log_prefix"-packages{,-pytest}.json
	resume_tests "$gcc_build" packages 1 packages
	resume_pytest "$gcc_build" packages "$(nproc)" 'install and long'
}

# For --long, this is every test that no other stage has, so that none can be left out.
slow_stage() {
	local suites=(--suite=slow) markers='slow and not (long or apps)'
	is_gate || suites=(--no-suite=long) markers='not (long or hosts or apps)'
	build_releases
	resume_pytest "$gcc_build" slow "$jobs" "$markers"
	resume_tests "$gcc_build" slow "$(nproc)" "${suites[@]}"
}

# Each release takes the next part of every sweep, and keeps to it after a fix.
next_part() { say $(($(grep -c '^[0-9]' tests/proc/released/releases.txt) + 1)); }

parts_of_sweeps() {
	local tests sweep
	tests=$(meson test -C "$gcc_build" --no-rebuild --list --suite=long)
	for sweep in "${sweeps[@]}"; do
		say "$sweep-$((($(next_part) - 1) % $(grep -cE "/ $sweep-[0-9]+$" <<<"$tests") + 1))"
	done
}

long_stage() {
	local parts=() part=()
	if is_gate; then
		mapfile -t parts < <(parts_of_sweeps)
		((${#parts[@]} == ${#sweeps[@]})) || die "$gcc_build lacks one of these sweeps: ${sweeps[*]}"
		parts+=("${long_selection[@]}") part=("--part=$(next_part)")
	else
		build_releases 0.3.0 # or the tests would compile them beside the others
	fi
	resume_pytest "$gcc_build" long "$jobs" "$(selected 'long and not install')" "${part[@]}"
	resume_tests "$gcc_build" long "$jobs" --suite=long --no-suite=install "${parts[@]}"
}

# sanitized_pytest MARKERS OPTION...: also builds for the tests of meson that the options select.
sanitized_pytest() {
	need_packages "${CLANG_PACKAGES[@]}"
	{ set_up_sanitized "$stage" && build_for_tests "build-$stage" "$@"; } || die "the build failed"
	resume_pytest "build-$stage" "$stage" "$(($(nproc) + 1))" "$1"
}

# A seed must give the same run with either compiler.
same_simulation() {
	local runs=(--seed 1 --count 10) plain sanitized
	ninja -C build-address tests/sim/sim &&
		plain=$("$gcc_build/tests/sim/sim" "${runs[@]}") &&
		sanitized=$(build-address/tests/sim/sim "${runs[@]}") &&
		diff <(say "$plain") <(say "$sanitized")
}

address_stage() {
	if is_gate; then
		sanitized_pytest "gate(stage='address')" --suite=none
	else
		sanitized_pytest "gate(stage='address') or $ADDRESS_MARKERS" "${ADDRESS_TESTS[@]}"
		resume_tests build-address address "$(nproc)" "${ADDRESS_TESTS[@]}"
		resume_step same_simulation
	fi
}

thread_stage() {
	local tests=("${THREAD_TESTS[@]}")
	! is_gate || tests=("${thread_selection[@]}")
	sanitized_pytest "$(selected "$THREAD_MARKERS")" "${THREAD_TESTS[@]}"
	resume_tests build-thread thread "$(nproc)" "${tests[@]}"
}

fuzz_all() {
	local targets=(tests/fuzz/fuzz_*.c) minutes=3
	is_gate || minutes=30
	tools/fuzz all $((minutes * 60 * $(nproc) / ${#targets[@]}))
}

run_stage() {
	# Most of these tests wait for about half of their time.
	local jobs=$((2 * $(nproc)))
	local -x PANDO_ZOOKEEPER_JARS
	if [[ $stage =~ hosts|bad-days ]] && ((EUID != 0)); then
		skip_stage "it needs root"
	elif [[ $stage =~ hosts|apps ]] && ! command -v micromamba >/dev/null; then
		skip_stage "it needs micromamba"
	else
		case $stage in
		packages | slow | long | address | thread) "${stage}_stage" ;;
		hosts)
			prepare_hosts
			resume_pytest "$gcc_build" hosts $jobs "$(selected hosts)"
			;;
		apps)
			prepare_apps
			is_gate || export PANDO_REQUIRE_REGISTRIES=1
			resume_pytest "$gcc_build" apps "$(nproc)" "$(selected 'apps or jars')"
			;;
		lint) BUILD=$gcc_build resume_step tools/lint ;;
		fuzz) resume_step fuzz_all ;;
		bad-days)
			if is_gate; then
				resume_step measure_bad_days 1 --publish
			else
				resume_step measure_bad_days 2
			fi
			;;
		esac
	fi
}

# run_stages LOG_PREFIX
run_stages() {
	local log_prefix=$1 stage
	for stage in "${stages[@]}"; do
		[[ " ${STAGES[*]} " == *" $stage "* ]] || die "$stage: the stages are ${STAGES[*]}"
	done
	need_tests "${INTEROP_PACKAGES[@]}" "${INSTALL_TEST_PACKAGES[@]}"
	{ set_up_strict && build_in "$gcc_build"; } || die "the build failed"
	for stage in "${STAGES[@]}"; do
		if [[ " ${stages[*]:-$stage} " == *" $stage "* ]]; then
			run_stage
		else
			skip_stage "it was not asked for"
		fi
	done
}

release_tests() { run_stages "release-$(sed -n "s/^  version: '\([0-9.]*\).*/\1/p" meson.build | tr . _)"; }

# It is run to judge a change, so a pass counts only for the very same source.
long_tests() {
	[[ $commit =~ ^[0-9a-f]+$ ]] || rm -f {"$gcc_build",build-address,build-thread}/meson-logs/"long-$commit"-*
	run_stages "long-$commit"
}
