#!/bin/sh
# usage: install [--restart] [--force] [PACKAGE.deb...]
#
# Runs each host's install script in turn; see pando-setup(1). pando setup rewrites it.
set -u
case " $* " in *" --here "*)
	echo "--here is for one host's script" >&2
	exit 1
	;;
esac
left=
for script in "$(dirname -- "$0")"/hosts/*/install; do
	sh "$script" "$@"
	# A postponed restart (75) or a host that is down (ssh's 255) must not keep certificates from the others.
	# Any other failure might repeat itself on the next member.
	case $? in
	0) ;;
	75 | 255) left="$left $(basename "${script%/install}")" ;;
	*) exit 1 ;;
	esac
done
[ -z "$left" ] || {
	echo "Not finished:$left. Run this again later." >&2
	exit 1
}
