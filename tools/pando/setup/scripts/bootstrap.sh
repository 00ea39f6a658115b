#!/bin/sh
# usage: bootstrap [--dry-run]
#
# Lets the installed members start a new, empty tree, if all of them report that they have no data, and closes it to
# strangers; see pando-setup(1). pando setup rewrites it.
# shellcheck disable=SC2086 # lists of hosts are split into words
set -eu
. tools/pando/setup/scripts/library.sh
. tools/pando/setup/scripts/look.sh
. tools/pando/setup/scripts/act.sh
dir=$(dirname -- "$0")

gather_facts() { echo goal bootstrap && look_at_all; }

has_super_user() { [ -e "$dir/admin.key" ] && grep -q '^X509AuthenticationProvider.superUser=' "$dir/ensemble.conf"; }

# A tree without data or accounts is what an interrupted run leaves.
is_untouched() {
	contents=$({ via "${hosts%% *}" pando ls / && via "${hosts%% *}" pando user list; } 2>/dev/null) &&
		[ "$contents" = zookeeper ]
}

step_initialize() {
	[ -n "$password" ] || ask_for_password "$1"
	# shellcheck disable=SC2016 # the host's shell expands it
	as_root "$1" 'cd "$1" && touch initialize && sync .' "$(data_directory "$dir/hosts/$1/pando.conf")"
}

case $* in
'') ;;
-h | --help) show_usage ;;
--dry-run) dry_run=true ;;
*) die "bootstrap takes no arguments but --dry-run; see pando-setup(1)" ;;
esac
refuse_during_restore "$dir"
read_setup "$dir"
share_connections "${hosts%% *}"
reach $hosts $former
follow_plan
if ! $dry_run && has_super_user && { $begun || is_untouched; }; then
	said=$(via "${hosts%% *}" pando access close --force 2>&1) ||
		die "Not finished: the ensemble is still open to strangers. Run this again. $(one_line "$said")"
	say "It requires accounts, and enforces roles."
fi
