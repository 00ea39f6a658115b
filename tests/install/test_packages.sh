#!/usr/bin/env bash
# test_packages.sh SOURCE_DIR
#
# Runs lintian on the Debian packages in build-package/. Then dpkg installs, upgrades
# and purges them in a throwaway root: an overlay of this system that does not contain the checkout.
# shellcheck source=tests/install/lib.sh
. "$(dirname "$0")/lib.sh"

enter_throwaway_root() {
	local root=$work/throwaway/root dir
	mkdir "$work/throwaway"
	mount -t tmpfs throwaway "$work/throwaway"
	mkdir -p "$root"/{dev,proc,run,test,tmp}
	for dir in bin etc lib lib64 sbin usr var; do
		if [[ -L /$dir ]]; then
			cp -P "/$dir" "$root"
		elif [[ -d /$dir ]]; then
			mkdir "$root/$dir" "$root-$dir"-{upper,work}
			mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$root-$dir-upper,workdir=$root-$dir-work" \
				"$root/$dir"
		fi
	done
	mount -t tmpfs hidden "$root/usr/local"
	mount --rbind /dev "$root/dev"
	mount -t proc proc "$root/proc"
	cp "$work"/*.deb "$work/example.c" "$0" "$(dirname "$0")/lib.sh" "$root/test"
	exec chroot "$root" env -i -C /test PATH=/usr/sbin:/usr/bin:/sbin:/bin ./test_packages.sh --inside
}

# Undo what container images do to dpkg, and remove any pando that this system has.
reset_throwaway_root() {
	rm -rf /etc/dpkg/dpkg.cfg.d /usr/sbin/policy-rc.d /var/lib/man-db/auto-update
	dpkg --purge --force-depends "${packages[@]}" &>/dev/null
	rm -rf /etc/pando /var/lib/pando
}

# There is no systemd in here. The stand-in records what the maintainer scripts ask of it.
mock_systemd() {
	mkdir -p /run/systemd/system
	rm -f /bin/systemctl
	cat >/bin/systemctl <<-'END'
		#!/bin/sh
		echo "$*" >>/test/systemctl.log
		case "$*" in
		*is-enabled*) echo disabled; exit 1 ;;
		*is-active*) test -e /test/running ;;
		esac
	END
	chmod +x /bin/systemctl
}

# run_dpkg ARGUMENT...: prints the commands that started or stopped the service meanwhile.
run_dpkg() {
	: >systemctl.log
	dpkg "$@" </dev/null >dpkg.log 2>&1 || fail "dpkg $*: $(cat dpkg.log)"
	sed -n 's/.*\(^\| \)\(start\|restart\|try-restart\|stop\) pandod.service$/\2/p' systemctl.log
}

# Starts the server with the unit's user, directory and command line.
start_service() {
	local command
	read -ra command < <(sed -n 's/^ExecStart=//p' "$unit")
	start_server setpriv --reuid=pando --regid=pando --clear-groups env -C /var/lib/pando "${command[@]}"
}

check_life_cycle() {
	local conf=/etc/pando/pando.conf unit=/lib/systemd/system/pandod.service calls
	calls=$(run_dpkg --install ./*.deb)
	expect "installing does not start the service" "" "$calls"
	expect "nor enable it" "" "$(find /etc/systemd -name pandod.service)"
	expect "dpkg has no file to ask about" "" "$(dpkg-query -W -f '${Conffiles}' pando-server)"
	expect "the unit runs as the system user" User=pando "$(grep 'User=' "$unit")"
	expect "only that user can read the data" "pando:pando 700" "$(stat -c '%U:%G %a' /var/lib/pando)"
	expect "it can read the configuration" "root:pando 640" "$(stat -c '%U:%G %a' "$conf")"

	start_service
	use_installation /usr
	check_archives "$(pkg-config --variable=libdir libpando)"
	[[ -s $(pkg-config --variable=libdir libpando)/cmake/pando/pando-config.cmake ]] || fail "nothing for CMake"
	pando sim --seed 1 >/dev/null || fail "pando sim does not run"
	stop_server
	pandod --check-data /var/lib/pando >/dev/null || fail "the data is not in /var/lib/pando"

	echo maxClientCnxns=77 >>"$conf"
	touch running
	calls=$(run_dpkg --install ./*.deb)
	expect "an upgrade restarts a running service" try-restart "$calls"
	expect "it keeps the configuration" maxClientCnxns=77 "$(tail -n 1 "$conf")"
	start_service
	expect "and the data" yes "$(pando get /installed)"
	stop_server

	calls=$(run_dpkg --purge "${packages[@]}")
	expect "removing stops the service" stop "$calls"
	[[ ! -e /etc/pando && ! -e /usr/sbin/pandod ]] || fail "purging leaves files behind"
	expect "purging removes the permission override" "" "$(dpkg-statoverride --list "$conf" || true)"
	[[ -n $(ls /var/lib/pando) ]] || fail "purging deleted the data"
}

packages=(pando-server pando libpando-dev libpando-recipes0 libpando0)
case $1 in
--enter)
	work=$2
	enter_throwaway_root
	;;
--inside)
	reset_throwaway_root
	mock_systemd
	check_life_cycle
	exit
	;;
esac

need dh dpkg-buildpackage lintian ip mount unshare setpriv
make_work_dir
unset CC LD_LIBRARY_PATH MALLOC_PERTURB_

python3 -B "$1/tests/lib/python/shipped.py" debian
shipped=$1/build-package
for package in "${packages[@]}"; do cp "$shipped/${package}_"*.deb "$work"; done
expect "each package and the manual have a checksum" "$((${#packages[@]} + 1))" \
	"$(env -C "$shipped" sha256sum --check SHA256SUMS | grep -v -e -dbgsym_ -e -linux- | grep -c OK$)"
lintian --fail-on error "$shipped"/*.changes || fail "lintian reports errors"
for package in "${packages[@]}"; do dpkg-deb --extract "$work/${package}_"*.deb "$work/all"; done
dynamic=$(readelf --dynamic "$work"/all/usr/{bin/pando,sbin/pandod,libexec/pando/sim,lib/*/libpando*.so.0})
expect "nothing needs a library of the compiler's" "" \
	"$(grep -E 'NEEDED.*\[lib(gcc|stdc|atomic|ssp|clang|unwind)' <<<"$dynamic")"
expect "or searches outside /usr/lib" "" "$(grep -E '\(R(UN)?PATH\)' <<<"$dynamic" | grep -v '\[/usr/lib/[^:]*\]')"
# The command's package can be installed without the others, so its links must stay within it.
dpkg-deb --extract "$work"/pando_*.deb "$work/command"
check_guides "$work/command/usr/share/doc/pando"

if ((EUID != 0)); then
	echo "SKIPPED: installing the packages needs root"
	exit 77
fi
guide_example "$1" >"$work/example.c"
isolated "$0" --enter "$work"
