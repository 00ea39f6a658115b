# shellcheck shell=bash
# The static archives of tools/package, which sources this after tools/lib.sh. clang builds them all, since one
# clang compiles for every architecture.

declare -A ARCHIVE_CPUS=([amd64]=x86_64 [arm64]=aarch64)
# What is linked in, besides the compiler's own libraries. The last three are libedit's.
ARCHIVE_LIBRARIES=(libc6-dev libevent-dev libsqlite3-dev libssl-dev libjansson-dev libyaml-dev libedit-dev
	libsnappy-dev libzstd-dev zlib1g-dev libnghttp2-dev libprotobuf-c-dev libbsd-dev libmd-dev libncurses-dev)

# fetch_sysroot DIR ARCH PACKAGE...: unpacks the newest of these packages, and what they depend on, in DIR/sysroot.
# apt gets a state of its own, so the system learns of no other architecture.
fetch_sysroot() {
	local dir=$1 arch=$2 file
	local apt=(apt-get -qq -o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o "Dir::State=$dir/apt"
		-o "Dir::State::status=$dir/apt/status" -o "Dir::Cache=$dir/apt" -o Acquire::Languages=none)
	rm -rf "$dir/sysroot" "$dir/apt/archives"
	mkdir -p "$dir"/apt/{lists,archives}/partial
	touch "$dir/apt/status"
	"${apt[@]}" update || say "apt-get update failed; using the lists that it has."
	"${apt[@]}" install -y --download-only --no-install-recommends "${@:3}"
	for file in "$dir"/apt/archives/*.deb; do
		dpkg-deb --extract "$file" "$dir/sysroot"
	done
}

# cross_file SYSROOT CPU: for meson. Left to itself, clang would take start files and libraries from the host's GCC.
cross_file() {
	local sysroot=$1 cpu=$2 triplet=$2-linux-gnu cache=
	local runtime=$sysroot/usr/lib/gcc/$triplet/$DEBIAN_GCC
	! command -v ccache >/dev/null || cache="'ccache', "
	cat <<END
[binaries]
c = [$cache'$CLANG', '--target=$triplet', '--sysroot=$sysroot', '--gcc-install-dir=$runtime']
ar = '$triplet-ar'
strip = '$triplet-strip'
pkgconfig = 'pkg-config'
[built-in options]
c_link_args = ['-static-pie', '-L$sysroot/usr/lib/$triplet', '-L$runtime']
[properties]
needs_exe_wrapper = true
sys_root = '$sysroot'
pkg_config_libdir = '$sysroot/usr/lib/$triplet/pkgconfig'
[host_machine]
system = 'linux'
cpu_family = '$cpu'
cpu = '$cpu'
endian = 'little'
END
}

# link_statically DIR CPU: builds both programs in DIR/build.
link_statically() {
	cross_file "$1/sysroot" "$2" >"$1/cross.ini"
	# Unpacked files keep their old dates, so ninja would not notice a newer library.
	rm -rf "$1/build"
	# b_pie would override -static-pie; clang makes position-independent code anyway.
	meson setup "$1/build" --cross-file "$1/cross.ini" --sysconfdir=/etc -Ddebug=false -Db_pie=false -Dstatic=true \
		-Dprefer_static=true -Dtests=false -Dsasl=disabled -Detcd=enabled
	ninja -C "$1/build" daemon/pandod tools/pando man/pando.1
}

# describe_libraries DIR DOCS PACKAGE...: adds their versions to the README in DOCS, and their licences beside it.
describe_libraries() {
	local package source version
	for package in "${@:3}"; do
		# shellcheck disable=SC2016
		read -r source version < <(dpkg-deb --show --showformat '${source:Package} ${source:Version}\n' \
			"$1/apt/archives/${package}_"*.deb)
		printf '    %-12s %s\n' "$source" "$version" >>"$2/README"
		install -D -m 644 "$1/sysroot/usr/share/doc/$package/copyright" "$2/licenses/$source"
	done
	install -m 644 /usr/share/common-licenses/{GPL-3,LGPL-2.1} "$2/licenses"
}

archive_name() { printf 'pando-%s-linux-%s' "$@"; }

# need_archive_tools ARCH
need_archive_tools() {
	[[ -n $1 && -n ${ARCHIVE_CPUS[$1]:-} ]] || die "$1: unknown architecture; use amd64 or arm64"
	need_packages clang-22 libc6-dev meson ninja-build pkgconf python3 protobuf-c-compiler \
		"binutils-${ARCHIVE_CPUS[$1]/_/-}-linux-gnu"
}

# make_archive OUT VERSION ARCH EPOCH: writes the archive in the directory OUT, with its files dated EPOCH.
make_archive() {
	local out=$1 version=$2 arch=$3 epoch=$4 cpu=${ARCHIVE_CPUS[$3]} dir name section
	dir=$(realpath "$out")/static-$arch name=$(archive_name "$version" "$arch")
	local top=$dir/$name docs=$dir/$name/share/doc/pando strip=(--strip "--strip-program=$cpu-linux-gnu-strip")
	local packages=("${ARCHIVE_LIBRARIES[@]}" "libstdc++-$DEBIAN_GCC-dev")
	fetch_sysroot "$dir" "$arch" "${packages[@]}"
	link_statically "$dir" "$cpu"
	rm -rf "$top"
	install -D "${strip[@]}" -t "$top/bin" "$dir/build/tools/pando"
	install -t "$top/bin" tools/deploy/etcd/pando-etcd-snapshot
	install -D "${strip[@]}" -t "$top/sbin" "$dir/build/daemon/pandod"
	install -D -m 644 -t "$top/lib/systemd/system" "$dir/build/tools/deploy/install/pandod.service"
	install -D -m 644 tools/deploy/install/pando.sysusers "$top/lib/sysusers.d/pando.conf"
	install -D -m 644 -t "$docs" LICENSE daemon/conf/pando.conf.sample tools/deploy/monitoring/*
	for section in 1 5 7 8; do
		install -D -m 644 -t "$top/share/man/man$section" "$dir"/build/man/*."$section"
	done
	sed "s/@VERSION@/$version/; s/@ARCH@/$arch/; s/@NAME@/$name/" tools/deploy/archive/README.in >"$docs/README"
	describe_libraries "$dir" "$docs" "${packages[@]}"
	tar -czf "$out/$name.tar.gz" -C "$dir" --sort=name --owner=0 --group=0 --mode=go=rX --mtime="@$epoch" "$name"
	rm -rf "$dir"
}
