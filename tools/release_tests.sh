# shellcheck shell=bash disable=SC2154 # a part of tools/test
# tools/test --release: all that .ci/run leaves out. Each stage has a log, to which every run adds its results.
RELEASE_STAGES=(packages slow hosts apps lint address thread fuzz long bad-days)
release_log=release-$(sed -n "s/^  version: '\([0-9.]*\).*/\1/p" meson.build | tr . _)
FUZZ_SECONDS=600

# resume_tests DIRECTORY LOG JOBS OPTION...: runs those of the selected tests that have not passed.
resume_tests() {
	run_tests "$1" "$release_log-$2" "--num-processes=$3" --timeout-multiplier=10 "${@:4}"
	logs+=("$1/meson-logs/$release_log-$2.json")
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

measure_bad_days() {
	local versions servers
	mapfile -t versions < <(tail -n 2 tests/proc/released/releases.txt | cut -d' ' -f1)
	mapfile -t servers < <(build_releases "${versions[@]}")
	((${#servers[@]} == 2)) || die "releases ${versions[*]} could not be built; that needs the git history"
	tests/bench/bad_days.py --build "$gcc_build" --publish "${servers[@]}"
}

# No earlier pass counts, since the files may have been built again.
packages_stage() {
	timed "$gcc_build" build-packages python3 -B tests/lib/python/shipped.py debian amd64 arm64
	rm -f "$gcc_build/meson-logs/$release_log-packages.json"
	resume_tests "$gcc_build" packages "$(nproc)" --suite=packages
}

# sanitized_tests LOG OPTION...
sanitized_tests() {
	need_packages "${CLANG_PACKAGES[@]}"
	{ set_up_sanitized "$stage" && build_for_tests "build-$stage" "${@:2}"; } || die "the build failed"
	resume_tests "build-$stage" "$1" "$(($(nproc) + 1))" "${@:2}"
}

fuzz_all() {
	local targets=(tests/fuzz/fuzz_*.c)
	tools/fuzz all $((FUZZ_SECONDS * $(nproc) / ${#targets[@]}))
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
		packages) packages_stage ;;
		slow) resume_tests "$gcc_build" slow $jobs --suite=slow ;;
		long)
			build_releases 0.2.0 0.3.0 # or the tests would compile them beside the others
			resume_tests "$gcc_build" long $jobs --suite=long --no-suite={soak,packages}
			;;
		hosts)
			prepare_hosts
			resume_tests "$gcc_build" hosts $jobs --suite=hosts
			;;
		apps)
			prepare_apps
			resume_tests "$gcc_build" apps "$(nproc)" --suite={jars,apps}
			;;
		lint) BUILD=$gcc_build resume_step tools/lint ;;
		address)
			sanitized_tests address "${ADDRESS_TESTS[@]}" --no-suite=asan "${waiting_tests[@]}"
			sanitized_tests trials --suite=trials
			;;
		thread) sanitized_tests thread "${THREAD_TESTS[@]}" ;;
		fuzz) resume_step fuzz_all ;;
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
	{ set_up_strict && build_in "$gcc_build"; } || die "the build failed"
	for stage in "${RELEASE_STAGES[@]}"; do
		if [[ " ${stages[*]:-$stage} " == *" $stage "* ]]; then
			run_stage
		else
			skip_stage "it was not asked for"
		fi
	done
}
