# A restore brings back the accounts and administrators of its backup. These functions say which differ.
# shellcheck shell=sh disable=SC2154 # restore.sh sets dir and work

# logins_at HOST: a sorted line for each account, password, token and administrator. Fails unless HOST serves.
logins_at() {
	via "$1" pando --timeout 5s admin list >"$work/admins" 2>/dev/null || return
	via "$1" pando --timeout 5s get /zookeeper/accounts >"$work/accounts" 2>/dev/null || [ $? = 3 ] || return
	{
		sed 's/^/admin /' "$work/admins"
		awk '$1 == "user" { name = $2; print "account", name, $3 }
			$1 == "password" { print $1, name, $2 }
			$1 == "token" { print $1, name, $3, $2 }' "$work/accounts"
	} | LC_ALL=C sort
}

# note_logins HOST: before the first member stops. An ensemble that does not serve cannot tell.
note_logins() {
	[ -e "$dir/admin.key" ] && [ ! -e "$work/accounts.asked" ] || return 0
	: >"$work/accounts.asked"
	logins_at "$1" >"$work/logins.before" || rm "$work/logins.before"
}

# repairs SIDE: reads the lines that only one side has, and prints what differs with the command that repairs it.
repairs() {
	while read -r kind name rest; do
		case $kind in
		password | token) ! grep -q "^account $name " "$work/logins.old" "$work/logins.new" || continue ;;
		esac
		case $1,$kind in
		old,admin) echo "no longer an administrator: pando admin remove $(shown "$name${rest:+ $rest}")" ;;
		new,admin) echo "an administrator since: pando admin add $(shown "$name${rest:+ $rest}")" ;;
		old,account) echo "$name was deleted since: pando user delete $name" ;;
		new,account) echo "$name was added since: pando team add --file PASSWORD_FILE $name (or user add)" ;;
		*,password) echo "$name has another password since: pando user passwd --file PASSWORD_FILE $name" ;;
		old,token) echo "$name's token was revoked since: pando token revoke $name ${rest% *}" ;;
		new,token) echo "$name's token was added since: pando token import $name ${rest% *}" ;;
		esac
	done <"$work/logins.$1"
}

# compare_logins HOST: after the restore.
compare_logins() {
	[ -e "$work/logins.before" ] && logins_at "$1" >"$work/logins.after" || return 0
	LC_ALL=C comm -13 "$work/logins.before" "$work/logins.after" >"$work/logins.old"
	LC_ALL=C comm -23 "$work/logins.before" "$work/logins.after" >"$work/logins.new"
	{ repairs old && repairs new; } | awk '!seen[$0]++ { print "  " $0 }' >"$work/repairs"
	[ -s "$work/repairs" ] || return 0
	say "The logins are those of the backup. To bring back what has changed since, run these commands:"
	cat "$work/repairs"
}
