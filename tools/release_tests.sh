# shellcheck shell=bash disable=SC2154 # a part of tools/test
# tools/test --release: all that .ci/run leaves out. Each stage has a log, to which every run adds its results.
RELEASE_STAGES=(slow hosts apps lint address thread long bad-days)
release_log=release-$(sed -n "s/^  version: '\([0-9.]*\).*/\1/p" meson.build | tr . _)

# keep_results LOG: adds the results of the last run to the log. An interrupted run has not done that itself.
keep_results() {
	local last=${1%.json}-run.json
	[[ ! -e $last ]] || { { cat "$last" && echo; } >>"$1" && rm "$last"; }
}

# resume_tests DIRECTORY JOBS OPTION...: runs those of the selected tests that have not passed in this stage.
resume_tests() {
	local log=$1/meson-logs/$release_log-$stage.json names
	keep_results "$log"
	names=$(tools/test_results.py pending "$log" "${@:3}")
	if [[ -n $names ]]; then
		mapfile -t names <<<"$names"
		# Each counts as failed until it has a result, in case that meson ends early.
		printf '{"name": "%s", "result": "NOT RUN"}\n' "${names[@]}" >>"$log"
		timed "$1" "$release_log-$stage" plain_addresses meson test -C "$1" --no-rebuild --print-errorlogs \
			--logbase "$release_log-$stage-run" --num-processes "$2" -t 10 "${names[@]}" || true
		keep_results "$log"
	fi
	logs+=("$log")
}

# resume_step COMMAND...
resume_step() {
	passed "$gcc_build" "$release_log-$stage" || run_step "$gcc_build" "$release_log-$stage" "$@"
	logs+=("$gcc_build/meson-logs/$release_log-$stage.json")
}

skip_stage() {
	expect_logs "$gcc_build" "skipped-$stage"
	printf '{"name": "%s", "result": "SKIP", "stdout": "SKIPPED: %s"}\n' "$stage" "$1" >"${logs[-1]}"
}

# Beside the last two releases, which are built once.
measure_bad_days() {
	local version commit home servers=()
	while read -r version commit; do
		home=$CACHE/releases/$version
		servers+=("$home/build/daemon/pandod")
		[[ -x ${servers[-1]} ]] || {
			mkdir -p "$home" && git archive "$commit" | tar -xC "$home" &&
				(cd "$home" && set_up build -Dtests=false && ninja -C build daemon/pandod) </dev/null
		} || return
	done < <(tail -n 2 tests/proc/released/releases.txt)
	tests/bench/bad_days.py --build "$gcc_build" --publish "${servers[@]}"
}

sanitized_stage() {
	need_packages "${CLANG_PACKAGES[@]}"
	{ set_up_sanitized "$stage" && build_for_tests "build-$stage" "$@"; } || die "the build failed"
	resume_tests "build-$stage" "$(($(nproc) + 1))" "$@"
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
		slow | long) resume_tests "$gcc_build" $jobs "--suite=$stage" ;;
		hosts)
			prepare_hosts
			resume_tests "$gcc_build" $jobs --suite=hosts
			;;
		apps)
			prepare_apps
			resume_tests "$gcc_build" "$(nproc)" --suite={jars,apps}
			;;
		lint) BUILD=$gcc_build resume_step tools/lint ;;
		address) sanitized_stage "${ADDRESS_TESTS[@]}" --no-suite=asan "${waiting_tests[@]}" ;;
		thread) sanitized_stage "${THREAD_TESTS[@]}" ;;
		bad-days) resume_step measure_bad_days ;;
		esac
	fi
}

release_tests() {
	local stage
	for stage in "${stages[@]}"; do
		[[ " ${RELEASE_STAGES[*]} " == *" $stage "* ]] || die "$stage: the stages are ${RELEASE_STAGES[*]}"
	done
	need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" "${INTEROP_PACKAGES[@]}" \
		"${INSTALL_TEST_PACKAGES[@]}"
	{ build_with_gcc && ninja -C "$gcc_build"; } || die "the build failed"
	for stage in "${RELEASE_STAGES[@]}"; do
		if [[ " ${stages[*]:-$stage} " == *" $stage "* ]]; then
			run_stage
		else
			skip_stage "it was not asked for"
		fi
	done
}
