# Tells a file that has changed in this directory from one that has changed on the host, where a CA's agent may renew
# certificates and CRLs. It is a three-way merge of whole files, and needs no pando on the host. A part of
# install_host.sh.
#
# A version of a file is "SHA256 NAME". A base is a version that both sides have had since the last install:
#   .installed.files  on the host, has the directory's versions at that install
#   .versions         in the directory, has "VERSION/REVISION" for each version that pando setup has written or pulled.
#                     It is a base while the host is at that revision (outdated.sh), or at none if that is 0
# shellcheck shell=sh disable=SC2154
FILES=.installed.files
# pandod's trust store: ca.crt and pando's revocations.
TRUST=pandod-trust.pem

# each_file COMMAND: calls it with the name of each file to install, apart from pando.conf.
each_file() {
	for each in "$dir"/*; do
		case ${each##*/} in install | pando.conf | *.deb | *.tar.gz) ;; *) "$1" "${each##*/}" ;; esac
	done
}

# file_version NAME [FILE]
file_version() { sum=$(sha256sum <"${2:-$dir/$1}") && printf '%s\n' "${sum%% *} $1"; }

# is_base NAME FILE
is_base() {
	base=$(file_version "$@") || exit
	grep -qsxF -- "$base" "$etc/$FILES" || grep -qsxF -- "$base/$revision" "$dir/.versions"
}

# has_lines_of WHOLE PART
has_lines_of() { ! grep -aqvxFf "$1" "$2"; }

# trusts_ca_file SETTINGS: whether they have ca.crt for a trust store.
trusts_ca_file() {
	effective "$1" | grep -qxE "ssl\.(quorum\.)?(caFile|trustStore\.location)=$etc/ca\.crt"
}

# Whether pandod still reads ca.crt, which must then have the revocations until it has restarted with $TRUST.
is_moving_trust() {
	[ -e "$dir/$TRUST" ] && ! trusts_ca_file "$dir/pando.conf" &&
		{ [ -e "$pending/trusts-ca" ] || trusts_ca_file "$etc/pando.conf"; }
}

# loses_nothing NAME: whether the host's file may be replaced in any case.
loses_nothing() {
	[ -e "$etc/$1" ] || return 0
	cmp -s "$dir/$1" "$etc/$1" || is_base "$1" "$etc/$1" || case $1 in
	ca.crt) is_base $TRUST "$etc/$1" ;;
	"$TRUST") has_lines_of "$dir/$1" "$etc/$1" ;;
	*) false ;;
	esac
}

# may_keep NAME: whether it has changed only on the host, and pandod would then lack no revocation or CA.
may_keep() {
	is_base "$1" "$dir/$1" && case $1 in
	ca.crt) ! is_moving_trust ;;
	"$TRUST") has_lines_of "$etc/$1" "$dir/$1" ;;
	backup.key | audit.key) false ;; # the directory needs them to read what the host writes
	esac
}

merge_file() {
	if loses_nothing "$1"; then
		return
	elif may_keep "$1"; then
		kept="$kept$1/"
	elif ! grep -qsF -- "$(file_version "$1" "$etc/$1")/" "$dir/.versions" && ! is_retired "$1"; then
		conflicts="$conflicts $etc/$1"
	fi
}

# Sets kept and conflicts.
merge_files() {
	revision=$(tail -n 1 "$etc/$REVISIONS" 2>/dev/null) || revision=0
	revision=${revision#* } kept=/ conflicts=''
	each_file merge_file
}

is_kept() { case $kept in */"$1"/*) ;; *) false ;; esac }

# merged NAME: prints the path of the version that the host is to have.
merged() { if is_kept "$1"; then printf '%s\n' "$etc/$1"; else printf '%s\n' "$dir/$1"; fi; }

# Not even --force gets past this, since the host's file may have a revocation.
refuse_conflicts() {
	[ -n "$conflicts" ] || return 0
	die "the setup directory is outdated: it has never had this host's version of$conflicts," \
		"and would overwrite it. No file was changed. Fetch the hosts' files with" \
		"\`pando setup DIR --pull\` and repeat your change, or remove the file on the host"
}
