#!/usr/bin/env bash
# test_consumers.sh SOURCE_DIR PANDOD
#
# Builds a project outside the checkout in each way that docs/use/linking.md shows, and runs it against a server.
# shellcheck source=tests/install/lib.sh
. "$(dirname "$0")/lib.sh"

if [[ $1 != --inside ]]; then
	need cmake git ip meson pkg-config unshare
	# The machine's cc may be too old for pando's source.
	CC=$(bash -c '. "$0/tools/lib.sh" && compiler gcc' "$1")
	export CC
	isolated "$0" --inside "$(realpath "$1")" "$(realpath "$2")"
	exit
fi
source_dir=$2
make_work_dir
cd "$work"
unset LD_LIBRARY_PATH MALLOC_PERTURB_ PKG_CONFIG_PATH
start_server "$3" --data data

# block LANGUAGE [N]: prints the guide's Nth block in that language.
block() {
	awk -v start='```'"$1" -v n="${2:-1}" '/^```$/ && on { exit } on; $0 == start && --n == 0 { on = 1 }' \
		"$source_dir/docs/use/linking.md"
}
quietly() { "$@" >output.log 2>&1 || fail "$*: $(tail -n 40 output.log)"; }

# check_program WHAT PROGRAM shared|static
check_program() {
	local kind=static
	[[ $(ldd "$2") != *libpando* ]] || kind=shared
	expect "$1, $3" "locked $3" "$("$2") $kind"
}

# with_cmake PREFIX SUFFIX shared|static [FIRST_LINES]
with_cmake() {
	printf 'cmake_minimum_required(VERSION 4.4)\nproject(service C)\n%s\n' "${4:-}" >CMakeLists.txt
	block cmake | sed "s/pando::recipes/&$2/" >>CMakeLists.txt
	rm -rf by-cmake
	quietly cmake -G Ninja -B by-cmake "-DCMAKE_PREFIX_PATH=$1"
	quietly ninja -C by-cmake
	check_program "CMake's pando::recipes$2" by-cmake/service "$3"
}

# with_pkg_config PREFIX BLOCK shared|static
with_pkg_config() {
	PKG_CONFIG_PATH=$1/lib/pkgconfig quietly sh -ec "$(block sh "$2")"
	check_program pkg-config ./service "$3"
}

# pkg-config finds none of the libraries that only the programs need.
mkdir modules subprojects
for module in libssl libcrypto libsasl2 {mit-,}krb5{,-gssapi}; do
	! pkg-config --exists "$module" || cp "$(pkg-config --variable=pcfiledir "$module")/$module.pc" modules
done
export PKG_CONFIG_LIBDIR=$work/modules
cp "$source_dir/tests/install/consumer.c" service.c

quietly meson setup client "$source_dir" -Dprograms=disabled -Ddefault_library=both --buildtype=plain \
	--prefix="$work/both" --libdir=lib
quietly meson install -C client
expect "only the libraries' files are installed" "" "$(find both ! -type d |
	grep -vE '^both/(include/pando/|lib/(libpando|pkgconfig/|cmake/)|share/man/man3/|share/doc/.*\.[ch]$)')"
check_archives both/lib
with_pkg_config "$work/both" 1 shared
with_pkg_config "$work/both" 2 static
mv both moved
with_cmake "$work/moved" "" shared
with_cmake "$work/moved" _static static

quietly meson configure client -Ddefault_library=static --prefix="$work/static"
quietly meson install -C client
with_pkg_config "$work/static" 1 static
with_cmake "$work/static" "" static

# The source may have uncommitted changes, or be no checkout, so it is committed to a repository of the test's own.
quietly git init --bare pando.git
in_repository() { quietly git -C "$source_dir" --git-dir="$work/pando.git" --work-tree=. "$@"; }
in_repository add .
in_repository -c user.name=test -c user.email=test@example.org commit -m source
in_repository tag tested
from_git() { block "$@" | sed "s|PANDO_URL|file://$work/pando.git|; s|REVISION|tested|"; }

with_cmake "" "" static "$(from_git cmake 2)"
quietly cmake by-cmake # configuring again must work too

from_git cfg >subprojects/pando.wrap
echo "project('service', 'c', default_options: 'c_std=c99')" >meson.build
block meson >>meson.build
quietly meson setup by-meson --buildtype=plain --wrap-mode=forcefallback -Ddefault_library=static
quietly ninja -C by-meson
check_program "a meson subproject" by-meson/service static
quietly meson configure by-meson -Dpando:default_library=shared
quietly ninja -C by-meson
check_program "a meson subproject" by-meson/service shared
expect "it compiles nothing of the programs" "" "$(grep -E '"file": .*/(daemon|tools)/' by-meson/compile_commands.json)"
echo "It takes $(ninja -C by-meson -t commands | wc -l) steps."
stop_server
