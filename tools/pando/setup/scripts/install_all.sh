#!/bin/sh
# usage: install [--restart] [--force] [--yes] [PACKAGE.deb... | ARCHIVE.tar.gz...]
#
# Runs each host's install script in turn, and applies edited server lines; see pando-setup(1).
# pando setup rewrites it.
set -u
. tools/pando/setup/scripts/library.sh
. tools/pando/setup/scripts/outdated.sh
. tools/pando/setup/scripts/member_list.sh
dir=$(dirname -- "$0")
yes=false postponed=false left=
for word; do
	shift
	case $word in
	--here) die "--here is for one host's script" ;;
	-h | --help) show_usage ;;
	--yes) yes=true ;;
	*) set -- "$@" "$word" ;;
	esac
done
run_setup "$dir"
refuse_during_restore "$dir"
read_admin_env "$dir"
hosts=$(hosts_of "$dir") || exit
share_connections "${hosts%% *}"
check_directory "$dir" || exit 1
plan_members
# shellcheck disable=SC2086 # a list of hosts
ask_for_password $hosts
for name in $hosts; do
	! echo "$late " | grep -qiF " $name " || continue
	install_host "$dir" "$name" "$@"
	# A postponed restart (75) or a host that is down (ssh's 255) must not keep certificates from the others.
	# Any other failure might repeat itself on the next member.
	case $? in
	0) ;;
	75) left="$left $name" postponed=true ;;
	255) left="$left $name" ;;
	*) exit 1 ;;
	esac
done
change_members "$@" || left="$left${left:+, and} the member list"
[ -z "$left" ] || die "Not finished:$left. Run this again later."
