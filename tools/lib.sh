# shellcheck shell=bash disable=SC2034
# What the commands of this folder share. Sourced: goes to the top of the source, and sets up errors.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# first_of_version MAJOR COMPILER...: prints the first that is installed in that version or a later one.
first_of_version() {
	local name version
	for name in "${@:2}"; do
		version=$("$name" -dumpversion 2>/dev/null) || continue
		((${version%%.*} < $1)) || { echo "$name" && return; }
	done
	return 1
}

# The compilers that meson.build accepts. GCC is empty if the machine has none that is new enough. Debian has none to
# install, so clang then stands in for it.
GCC=$(first_of_version 16 gcc gcc-16) || true
CLANG=$(first_of_version 22 clang-22 clang) || CLANG=clang-22
# The version in the names of Debian's libgcc and libstdc++ packages, which clang links with.
DEBIAN_GCC=$(dpkg-query -W -f '${source:Package}' libgcc-s1 2>/dev/null) || true
DEBIAN_GCC=${DEBIAN_GCC##*gcc-}

# What Debian 12 and 13 call what a build needs, and what the tests need beside it.
COMPILER_PACKAGES=(libc6-dev binutils)
[[ -n $GCC ]] || command -v "$CLANG" >/dev/null || COMPILER_PACKAGES+=(clang-22)
PRODUCT_PACKAGES=("${COMPILER_PACKAGES[@]}" meson ninja-build pkgconf python3 libevent-dev libsqlite3-dev libssl-dev
	libjansson-dev libyaml-dev libedit-dev libsasl2-dev libkrb5-dev libsnappy-dev libzstd-dev zlib1g-dev
	libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler)
BUILD_PACKAGES=("${PRODUCT_PACKAGES[@]}" check libsasl2-modules)
MANUAL_PACKAGES=(python3-sphinx python3-myst-parser furo)
PACKAGING_PACKAGES=(build-essential debhelper "${MANUAL_PACKAGES[@]}")
CLANG_PACKAGES=(clang-22 libclang-rt-22-dev llvm-22 lld-22)
INSTALL_TEST_PACKAGES=("${PACKAGING_PACKAGES[@]}" lintian adduser clang-22 musl-dev binutils-aarch64-linux-gnu
	libc6-dev-arm64-cross "libgcc-$DEBIAN_GCC-dev-arm64-cross" qemu-user systemd-container dbus libnss-systemd)
LINT_PACKAGES=(clang-format-22 clang-tidy-22 shellcheck)
TEST_PACKAGES=(btrfs-progs curl g++ iproute2 jq libzookeeper-mt-dev mandoc mount nftables openssl procps sqlite3
	e2fsprogs xfsprogs git locales time xz-utils)
# For the suite interop: other projects' servers and clients.
INTEROP_PACKAGES=(chromium chromium-driver libnss3-tools
	prometheus libjetty9-java libjackson2-databind-java
	libsasl2-modules-gssapi-mit krb5-kdc krb5-admin-server krb5-user
	zookeeper libcurator-recipes-java libyaml-snake-java etcd-server etcd-client haproxy
	runsc gpg gpg-agent gpgconf openssh-client tmux make rsync sudo "${MANUAL_PACKAGES[@]}")
HOSTS_PACKAGES=(systemd-container debootstrap iproute2 podman crun iptables
	containerd runc containernetworking-plugins conntrack)
APPS_PACKAGES=(nginx-light postgresql strace clickhouse-server openssh-server sccache)
# The services that those packages start. The tests only need their programs.
declare -A SERVICES=([etcd-server]=etcd [prometheus]=prometheus [krb5-kdc]=krb5-kdc
	[nginx-light]=nginx [haproxy]=haproxy [krb5-admin-server]=krb5-admin-server [postgresql]=postgresql
	[containerd]=containerd [clickhouse-server]=clickhouse-server [openssh-server]=ssh)

# Where there is no apt, these stand for the packages of a build: pkg-config's modules, and programs.
declare -A MODULES=([libevent-dev]=libevent [libsqlite3-dev]=sqlite3 [libssl-dev]=openssl [libjansson-dev]=jansson
	[libyaml-dev]=yaml-0.1 [libedit-dev]=libedit [libsnappy-dev]=snappy [libzstd-dev]=libzstd [zlib1g-dev]=zlib
	[check]=check [libsasl2-dev]=libsasl2 [libkrb5-dev]=krb5-gssapi [libnghttp2-dev]=libnghttp2
	[libprotobuf-c-dev]=libprotobuf-c)
declare -A PROGRAMS=([clang-22]=clang-22 [meson]=meson [ninja-build]=ninja [pkgconf]=pkg-config [python3]=python3
	[protobuf-c-compiler]=protoc-c)
# A build without these lacks SASL logins, or etcd's API.
OPTIONAL_PACKAGES=(libsasl2-dev libkrb5-dev libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler)

# Programs that do not come from Debian are installed here.
CACHE=${XDG_CACHE_HOME:-~/.cache}/pando

say() { printf '%s\n' "$*"; }

die() {
	printf '%s: %s\n' "$(basename "$0")" "$*" >&2
	exit 1
}

# The comment at the head of the command, as its --help.
show_help() {
	sed -n '2,/^[^#]/ { /^#/ s/^# \{0,1\}//p }' "$0"
	exit 0
}

source_version() { sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build; }

has_apt() { command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; }

# Names what is missing of the packages, and fails if a build needs it.
check_packages() {
	local missing=() optional=() unknown=() package name
	for package; do
		if name=${MODULES[$package]:-} && [[ -n $name ]]; then
			! pkg-config --exists "$name" 2>/dev/null || continue
		elif name=${PROGRAMS[$package]:-} && [[ -n $name ]]; then
			! command -v "$name" >/dev/null || continue
		else
			[[ " ${BUILD_PACKAGES[*]} " == *" $package "* ]] || command -v "$package" >/dev/null ||
				unknown+=("$package")
			continue
		fi
		if [[ " ${OPTIONAL_PACKAGES[*]} " == *" $package "* ]]; then
			optional+=("$name")
		else
			missing+=("${name/#clang-22/(GCC 16 or clang 22)}")
		fi
	done
	((${#optional[@]} == 0)) || say "Going on without these, which SASL logins or etcd's API need: ${optional[*]}"
	((${#missing[@]} == 0)) ||
		die "there is no apt here; install these, the libraries with their headers: ${missing[*]}"
	((${#unknown[@]} == 0)) || say "Assuming that the equivalents of these packages are installed: ${unknown[*]}"
}

# apt_when_free COMMAND...: runs apt-get, and waits while another holds its locks, as on a machine that has just
# started. Its own option for that does not cover the lock on the package lists.
apt_when_free() {
	local errors status began=$SECONDS has_told=
	while true; do
		status=0
		errors=$("$@" 2>&1 >/dev/null) || status=$?
		if ((status == 0 || SECONDS - began > 1800)) || [[ $errors != *"Could not get lock"* ]]; then
			[[ -z $errors ]] || printf '%s\n' "$errors" >&2
			return $status
		fi
		[[ -n $has_told ]] || say "Another program is using apt; waiting until it has finished."
		has_told=yes
		sleep 2
	done
}

# Installs those of the packages that are not there. Nothing is asked and nothing else is upgraded. A service that
# comes with one is stopped and disabled; that of a package which was there is left alone.
need_packages() {
	local missing=() as_root=() package
	has_apt || {
		check_packages "$@"
		return 0
	}
	for package; do
		[[ $(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true) == installed ]] ||
			missing+=("$package")
	done
	((${#missing[@]} > 0)) || return 0
	if ((EUID != 0)); then
		command -v sudo >/dev/null ||
			die "packages are missing; as root, run: apt-get install ${missing[*]}"
		as_root=(sudo)
	fi
	say "Installing ${missing[*]}"
	apt_when_free "${as_root[@]}" env LC_ALL=C apt-get -qq update ||
		say "apt-get update failed; using the existing package lists."
	apt_when_free "${as_root[@]}" env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get -qq -y \
		--no-install-recommends install "${missing[@]}" ||
		die "apt-get could not install ${missing[*]}; fix the error above, or install them by hand"
	for package in "${missing[@]}"; do
		local service=${SERVICES[$package]:-}
		[[ -n $service ]] || continue
		{ "${as_root[@]}" update-rc.d "$service" disable &&
			"${as_root[@]}" invoke-rc.d "$service" stop; } &>/dev/null ||
			say "The service $service could not be stopped and disabled. The tests do not need it."
	done
}

# compiler gcc|clang: the value for CC. meson finds ccache by itself only while CC is unset.
compiler() {
	local name=$CLANG
	[[ $1 == clang ]] || name=${GCC:-$CLANG}
	if command -v ccache >/dev/null; then say "ccache $name"; else say "$name"; fi
}

# has_options FOLDER OPTION...: whether meson has recorded each -DNAME=VALUE for that build. meson configure makes ninja
# regenerate the build and link the server again, even if nothing changes.
has_options() {
	local option
	for option in "${@:2}"; do
		option=${option#-D}
		grep -qsxFe "${option/=/ = }" "$1/meson-private/cmd_line.txt" || return
	done
}

# set_up FOLDER [MESON OPTIONS]: sets the build folder up when it is new, and changes its options when
# some are given. CC counts when it is new.
set_up() {
	local dir=$1
	shift
	if [[ ! -f $dir/build.ninja ]]; then
		CC=${CC:-$(compiler gcc)} meson setup "$dir" "$@"
	elif ! has_options "$dir" "$@"; then
		meson configure "$dir" "$@"
	fi
}

# set_up_plain FOLDER [MESON OPTIONS]: for tools/quickstart and tools/test, which share what they compile.
set_up_plain() {
	if [[ -f $1/build.ninja ]]; then set_up "$@"; else set_up "$@" -Ddebug=false; fi
}

# build_in FOLDER [MESON OPTIONS]: sets it up, and builds.
build_in() {
	set_up "$@" && ninja -C "$1" all meson-test-prereq
}

# set_up_sanitized address|thread [CHECKS]: configures build-address, which also checks whole structures after
# every step unless CHECKS is false, or build-thread.
set_up_sanitized() {
	local sanitizers=$1 checks=false
	[[ $1 == address ]] && sanitizers=address,undefined checks=${2:-true}
	CC=$(compiler clang) CC_LD=lld set_up "build-$1" -Dwerror=true "-Db_sanitize=$sanitizers" -Db_lundef=false \
		"-Dchecks=$checks" -Doptimization=0 -Dc_args=-gline-tables-only
}

# A report of a sanitizer ends its program with an error.
# An allocation that cannot be is our own error's business, which a test looks for.
export ASAN_OPTIONS=${ASAN_OPTIONS:-abort_on_error=1:detect_stack_use_after_return=1}
export UBSAN_OPTIONS=${UBSAN_OPTIONS:-halt_on_error=1:abort_on_error=1:print_stacktrace=1}
export TSAN_OPTIONS=${TSAN_OPTIONS:-halt_on_error=1:second_deadlock_stack=1:allocator_may_return_null=1}

# What suits each sanitizer: meson's options, and the markers for pytest. The rest says nothing new, or is too slow.
ADDRESS_TESTS=(--no-suite={long,no_asan})
ADDRESS_MARKERS='not (long or apps or hosts or install or interop or no_asan)'
THREAD_TESTS=(--suite=threads)
THREAD_MARKERS=threads

# targets_of_tests DIRECTORY OPTION...: the ninja targets that the tests depend on which these options of
# `meson test` select. Each is --suite=NAME or --no-suite=NAME.
targets_of_tests() {
	ninja -C "$1" build.ninja >&2 || return
	python3 - "$@" <<'PY'
import json
import os
import sys

build, options = sys.argv[1], [option.split("=") for option in sys.argv[2:]]
wanted, unwanted = ({"pando:" + name for key, name in options if key == kind} for kind in ("--suite", "--no-suite"))
tests, targets = (json.load(open("%s/meson-info/intro-%s.json" % (build, name))) for name in ("tests", "targets"))
tests = [test for test in tests if unwanted.isdisjoint(test["suite"]) and (not wanted or wanted & set(test["suite"]))]
needed = {target for test in tests for target in test["depends"]}
for target in targets:
    if target["id"] in needed:
        print(os.path.relpath(target["filename"][0], os.path.realpath(build)))
PY
}
