#!/bin/sh
# usage: bootstrap
#
# Lets the installed members start a new, empty tree, if all of them report that they have no data; see pando-setup(1).
# pando setup rewrites it.
set -eu
dir=$(dirname -- "$0")
PATIENCE_S=120
# shellcheck source=/dev/null
. "$dir/admin.env"

die() {
	pando status >&2 || true
	echo "$*" >&2
	exit 1
}

[ $# = 0 ] || die "bootstrap takes no arguments; see pando-setup(1)"
members=$(pando -o json status | tr -d '\n' | tr '{' '\n' | grep '"server"')
if echo "$members" | grep -q '"serves": *true'; then
	echo "The ensemble exists already."
	exit
fi
! echo "$members" | grep -qv 'the data directory is empty' ||
	die "Nothing was done: every member must be running, with an empty data directory."

set --
for script in "$dir"/hosts/*/install; do
	conf=${script%/install}/pando.conf
	grep -qi "^server\.$(sed -n 's/^serverId=//p' "$conf")[=: ].*:observer" "$conf" ||
		set -- "$@" "${script%/install}"
done
# A bare majority needs every one of its files, so none is left over for a later accident.
shift $((($# - 1) / 2))
terminal=-n
[ ! -t 0 ] || terminal=-qt
for voter; do
	data=$(sed -n "s|^dataDir=\(/[^']*\)\$|\1|p" "$voter/pando.conf" | tail -n 1)
	[ -n "$data" ] || die "$voter/pando.conf needs a line dataDir=/PATH, without quotes."
	# shellcheck disable=SC2029 # the path is meant to be expanded here
	ssh $terminal "${voter##*/}" "sudo touch '$data/initialize'"
done
deadline=$(($(date +%s) + PATIENCE_S))
until pando status >/dev/null 2>&1; do
	[ "$(date +%s)" -lt $deadline ] || die "The members do not serve yet. They will once the cause above is gone."
	sleep 1
done
echo "The ensemble serves."
