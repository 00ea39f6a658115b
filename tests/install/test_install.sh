#!/usr/bin/env bash
# test_install.sh SOURCE_DIR BUILD_DIR PREFIX LIBDIR SYSCONFDIR
#
# Installs the build into a fresh directory and uses it from there, with the source and build directories hidden.
# Installed files find each other by relative paths, so DESTDIR stands in for a second build with another prefix.
# shellcheck source=tests/install/lib.sh
. "$(dirname "$0")/lib.sh"

if [[ $1 == --inside ]]; then
	source_dir=$2 build_dir=$3 prefix=$4 libdir=$5 conf=$6
	mount -t tmpfs hidden "$build_dir"
	mount -t tmpfs hidden "$source_dir"
	export PATH=$prefix/bin:$prefix/sbin:$PATH PKG_CONFIG_PATH=$prefix/$libdir/pkgconfig
	# An installation elsewhere on this machine must not be able to pass the test.
	expect "the command loads the libraries installed with it" 2 \
		"$(ldd "$prefix/bin/pando" | grep -cF "=> $prefix/")"
	version=$(pkg-config --modversion libpando)
	expect "the programs have the libraries' version" "pandod $version pando $version" \
		"$(pandod --version) $(pando --version)"
	expect "the header has that version" "${version%-dev}" \
		"$(sed -n 's/^#define PANDO_VERSION_[A-Z]* //p' "$prefix/include/pando/pando.h" | paste -sd .)"
	start_server pandod -c "$conf"
	use_installation "$prefix"
	stop_server
	[[ -d edited-data ]] || fail "the server did not use the edited configuration"
	"$prefix/libexec/pando/sim" --seed 1 >/dev/null || fail "the installed simulator does not run"
	exit
fi

need ip mount unshare pkg-config
source_dir=$1 build_dir=$2 libdir=$4
make_work_dir
prefix=$work/root$3 conf=$work/root$5/pando/pando.conf
unset LD_LIBRARY_PATH PANDO_SERVERS

# `ninja uninstall` reads this log, and must still remove the developer's real installation.
install_into_work_dir() {
	local log=$build_dir/meson-logs/install-log.txt status=0
	[[ ! -e $log ]] || mv "$log" "$work/install-log.txt"
	meson install -C "$build_dir" --no-rebuild --quiet --destdir "$work/root" || status=$?
	rm -f "$log"
	[[ ! -e $work/install-log.txt ]] || mv "$work/install-log.txt" "$log"
	return "$status"
}

install_into_work_dir
cmp "$conf" "$source_dir/daemon/conf/pando.conf.sample" || fail "the first install does not provide pando.conf"
echo dataDir=edited-data >"$conf"
touch -d 2000-01-01 "$conf"
install_into_work_dir
expect "a second install keeps an edited pando.conf" dataDir=edited-data "$(cat "$conf")"
expect "the unit starts the installed server" "ExecStart=$3/sbin/pandod -c $5/pando/pando.conf" \
	"$(grep ^ExecStart= "$prefix/lib/systemd/system/pandod.service")"
check_guides "$prefix/share/doc/pando"

guide_example "$source_dir" >"$work/example.c"
cp "$0" "$(dirname "$0")/lib.sh" "$work"
cd "$work"
isolated ./test_install.sh --inside "$source_dir" "$build_dir" "$prefix" "$libdir" "$conf"
