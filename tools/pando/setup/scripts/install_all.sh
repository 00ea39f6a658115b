#!/bin/sh
# usage: install [--restart] [--force] [--yes] [--dry-run] [PACKAGE.deb... | ARCHIVE.tar.gz...]
#
# Runs each host's install script in turn, and applies edited server lines; see pando-setup(1).
# pando setup rewrites it.
# shellcheck disable=SC2086 # lists of hosts are split into words
set -u
. tools/pando/setup/scripts/library.sh
. tools/pando/setup/scripts/outdated.sh
. tools/pando/setup/scripts/look.sh
. tools/pando/setup/scripts/act.sh
dir=$(dirname -- "$0") unfinished=''

is_edited() { [ "$(sort "$dir/.members")" != "$(sort "$dir/.members.applied")" ]; }

# ask_for_right HOST: a request for a version that no list has changes nothing. For a leadership transfer, unlike other
# reconfigs, the server checks the right before the version.
ask_for_right() {
	said=$(via "$1" pando members --leader 1 --version 7fffffffffffffff 2>&1)
	case $? in
	0 | 5) echo right granted ;;
	7) echo right denied ;;
	*) printf 'error %s\n' "$(one_line "$said")" ;;
	esac
}

gather_facts() {
	echo goal install
	if $begun && ! is_edited; then
		look_at # each host's script has had its own second look
		return
	fi
	seen=$(look_at_all)
	printf '%s\n' "$seen"
	contact=$(printf '%s\n' "$seen" | tell contact)
	if has_reconfig "$dir/ensemble.conf"; then
		echo reconfig
		[ -z "$contact" ] || ! is_edited || ask_for_right "$contact"
	fi
	[ -z "$contact" ] || read_list "$contact"
}

step_check() {
	name=$1
	shift 2
	if has "$hosts" "$name"; then install_host "$dir" "$name" --check "$@"; else as_root "$name" :; fi ||
		die "Nothing was done, since $name is not ready."
}

# A postponed restart (75) or a host that is down (ssh's 255) must not keep certificates from the others. Any other
# failure might repeat itself on the next member.
step_install() {
	name=$1 option=$2
	shift 2
	if has "$down" "$name"; then (exit 255); else install_host "$dir" "$name" $option "$@"; fi
	case $? in
	0) note "host $name" "install done" && return ;;
	75) note "host $name" "install postponed" ;;
	255) note "host $name" "install unreachable" && say "$name: cannot be reached" >&2 ;;
	*) exit 1 ;;
	esac
	unfinished="$unfinished $name"
}

step_retire() {
	as_root "$1" 'systemctl -q disable --now pandod && sync -f /etc' ||
		die "Not finished: pandod on $1 could not be stopped. Repair that, and run this again."
	say "$1: pandod is stopped"
	note "host $1" retired
}

step_start() {
	as_root "$1" 'systemctl -q enable pandod && sync -f /etc && systemctl start pandod' ||
		die "Not finished: $1 is still a member; run \`systemctl enable --now pandod\` there."
	say "$1: pandod has started again"
}

step_reconfig() {
	read -r id version line <<-WORDS
		$2
	WORDS
	name=$1
	if [ -n "$line" ]; then set -- --add "server.$id=$line"; else set -- --remove "$id"; fi
	if said=$(via "$name" pando members --version "$version" "$@" 2>&1); then
		note "sent $id"
	else
		note "refused $version" "error $(one_line "$said")"
	fi
}

step_applied() {
	lines=$(grep -v "^server\.$2=" "$dir/.members.applied"; grep "^server\.$2=" "$dir/.members")
	printf '%s\n' "$lines" | replace_file /dev/stdin "$dir/.members.applied" -m 600 || exit 1
	is_edited ||
		say "The members have changed. Update the clients' connection strings, and read $dir/admin.env again"
}

for word; do
	shift
	case $word in
	--here) die "--here is for one host's script" ;;
	-h | --help) show_usage ;;
	--yes) note yes && continue ;;
	--force) note force ;;
	--dry-run) dry_run=true ;;
	--restart) ;;
	*.deb | *.tar.gz) note packages ;;
	*) die "$word: expected --restart, --force, --yes, --dry-run, or a .deb or .tar.gz file; see pando-setup(1)" ;;
	esac
	set -- "$@" "$word"
done
run_setup "$dir"
refuse_during_restore "$dir"
read_setup "$dir"
share_connections "${hosts%% *}"
reach $hosts $former
check_directory "$dir" || exit 1
ask_for_password $hosts $former
check_crls "$dir" || exit 1
follow_plan "$@"
! $dry_run || [ -z "$unfinished" ] ||
	die "This would not finish:$unfinished. Not checked: whether members that it starts would change that."
$dry_run || cmp -s "$dir/.members" "$dir/.members.applied" || is_edited ||
	replace_file "$dir/.members" "$dir/.members.applied"
