# Installs Debian packages or a static archive, on a host and as root. A part of install_host.sh.
# shellcheck shell=sh disable=SC2154

# features_of VERSION: the same for releases that share a feature version. An older pandod cannot be asked for its own.
features_of() {
	case $1 in
	0.7.0~*) echo "$1" ;;
	0.[789].* | 0.1[01].*) echo 10 ;;
	0.12.*) echo 11 ;;
	0.13.*) echo 12 ;;
	0.14.*) echo 13 ;;
	*) echo "$1" ;;
	esac
}

# check_downgrade PRESENT OLDER
check_downgrade() {
	[ "$(features_of "$1")" = "$(features_of "$2")" ] || grep -q '^entryLevel' "$etc/pando.conf" || $force ||
		die "cannot go back from $1 to $2, which may lack features that the data use by now. Stay on $1, or" \
			"restore a backup from before the upgrade into a new ensemble." \
			"See \"Keeping a way back\" in docs/operate/upgrading.md"
}

has_package() { dpkg-query -W -f '${db:Status-Status}\n' "$1" 2>/dev/null | grep -qx installed; }

# `*.deb` also matches what a server has no use for. If the host has such a package, it must keep in step.
is_surplus() {
	name=$(dpkg-deb -f "$1" Package)
	case $name in pando*-dbgsym | libpando*-dbgsym | libpando-dev) ! has_package "$name" ;; *) false ;; esac
}

# The host's automatic upgrades may hold the lock.
apt_get() { apt-get -qq -o APT::Sandbox::User=root -o DPkg::Lock::Timeout="$PATIENCE_S" "$@"; }

# finish_dpkg PACKAGE...: after a power failure, apt can neither unpack a package again that dpkg was unpacking, nor
# install others while the versions of those that are unpacked disagree.
finish_dpkg() {
	apt_get check >/dev/null 2>&1 || true # to wait for the lock
	unfinished=$(dpkg-query -W -f '${db:Status-Eflag} ${db:Status-Status} ${Package}\n' |
		grep -vE '^ok (installed|config-files|not-installed) ' || true)
	[ -n "$unfinished$(ls /var/lib/dpkg/updates)" ] || return 0
	require_restart_is_safe "finishing the interrupted installation"
	apt-get -qq update || true
	rm -rf "$pending/packages"
	mkdir "$pending/packages"
	for name in $(echo "$unfinished" | awk '$1 != "ok" && $3 !~ /^(pando$|pando-|libpando)/ { print $3 }'); do
		(cd "$pending/packages" && apt_get download "$name")
		dpkg --unpack "$pending/packages/$name"_*.deb
	done
	rm -rf "$pending/packages"
	dpkg --refuse-downgrade --unpack "$@"
	apt_get --fix-broken --no-remove install
}

# Upgrading pando-server restarts it.
install_packages() {
	with_server=false
	for package; do
		[ "$(dpkg-deb -f "$package" Package)" != pando-server ] || with_server=true
	done
	for package; do
		shift
		if ! $with_server || ! is_surplus "$package"; then set -- "$@" "$package"; fi
	done
	export DEBIAN_FRONTEND=noninteractive
	finish_dpkg "$@"
	# A new host has no lists of packages, or those of its image, whose files are gone from the mirrors.
	if ! plan=$(apt-get -s install "$@" 2>&1) ||
		echo "$plan" | grep '^Inst ' | grep -qv '^Inst \(lib\)\?pando'; then
		apt-get -qq update || true
		plan=$(apt-get -s install "$@") || die "$plan"
	fi
	case $plan in *"Inst pando-server "*) require_restart_is_safe "the package" ;; esac
	apt_get --allow-downgrades install "$@"
	# dpkg syncs its own files, but not what the packages' scripts write, such as the user.
	sync -f /etc /usr /var/lib
}

version_of() { "$1" --version | awk '{ sub(/-/, "~", $2); print $2; exit }'; }

cpu() { uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/'; }
fits_cpu() { case $(tar -tzf "$1" | sed -n 1p) in pando-*-linux-"$(cpu)"/) ;; *) false ;; esac }

# unpack_archive ARCHIVE...: sets top to the directory with the one for this CPU.
unpack_archive() {
	rm -rf "$unpacked"
	mkdir -m 700 "$unpacked"
	for archive; do
		! fits_cpu "$archive" || tar -xzpf "$archive" -C "$unpacked" --no-same-owner
	done
	set -- "$unpacked"/*/sbin/pandod
	[ -x "$1" ] || die "the archive has no sbin/pandod; name the static archive of a release"
	top=${1%/sbin/pandod}
}

install_archive() {
	unpacked=/usr/local/.pando-new pandod=/usr/local/sbin/pandod
	trap 'rm -rf $unpacked' EXIT
	unpack_archive "$@"
	if ! cmp -s "$top/sbin/pandod" $pandod; then
		[ ! -e $pandod ] || { version_of $pandod && version_of "$top/sbin/pandod"; } | sort -CV ||
			check_downgrade "$(version_of $pandod)" "$(version_of "$top/sbin/pandod")"
		require_restart_is_safe "the archive"
		: >"$pending/restart"
		say "installing ${top##*/} in /usr/local"
	fi
	(cd "$top" && find . -type f) | while IFS= read -r file; do
		! cmp -s "$top/$file" "/usr/local/$file" || continue
		(umask 022 && mkdir -p "/usr/local/${file%/*}")
		replace_file "$top/$file" "/usr/local/$file"
	done
	systemd-sysusers /usr/local/lib/sysusers.d/pando.conf
	systemctl daemon-reload
	sync -f /etc /usr/local
}

# check_package PACKAGE
check_package() {
	command -v apt-get >/dev/null || die "this host cannot install Debian packages; name the static archive instead"
	name=$(dpkg-deb -f "$1" Package) || die "a package is damaged; download it again"
	has "all $(dpkg --print-architecture)" "$(dpkg-deb -f "$1" Architecture)" ||
		die "the package $name is for another CPU; name those for $(dpkg --print-architecture)"
	next=$(dpkg-deb -f "$1" Version) present=''
	! has_package "$name" || present=$(dpkg-query -W -f '${Version}' "$name")
	dpkg --compare-versions "$present" le "$next" || check_downgrade "$present" "$next"
	! $dry_run || [ "$present" = "$next" ] || is_surplus "$1" || say "would install $name $next"
	[ "$name" != pando-server ] || [ "$present" = "$next" ] || new_server="the package"
}

# check_archives ARCHIVE...
check_archives() {
	! has_package pando-server ||
		die "the archive would hide the package pando-server; name packages instead, or remove that one first"
	[ "$(for archive; do ! fits_cpu "$archive" || echo; done | wc -l)" = 1 ] ||
		die "name exactly one archive for this host, pando-VERSION-linux-$(cpu).tar.gz"
	$dry_run && ! $check || return 0
	say "would unpack the archive in /usr/local"
	for archive; do
		! fits_cpu "$archive" || tar -xzOf "$archive" --wildcards '*/sbin/pandod' |
			cmp -s - /usr/local/sbin/pandod || new_server="the archive"
	done
	[ -z "$new_server" ] || say "not checked: whether the archive is a downgrade"
}

# check_software PACKAGE...: what can be known without changing anything. For a dry run, it sets new_server to what
# would replace pandod, if anything.
check_software() {
	new_server=''
	case $* in
	'') ;;
	*.deb) for package; do check_package "$package"; done ;;
	*) check_archives "$@" ;;
	esac
}

install_software() {
	case $* in
	'') ;;
	*.deb) install_packages "$@" ;;
	*) install_archive "$@" ;;
	esac
}
