# usage: sh -c THIS sh files FOLDER HOST
#        sh -c THIS sh members DIR
#
# What pando setup --pull asks the hosts. It changes nothing there.
# files    copies /etc/pando to FOLDER, with the file myid as .myid and the dynamicConfigFile as .dynamic
# members  writes the running ensemble's member list to DIR/.pull/.running, which is empty if it cannot be read
# shellcheck shell=sh
set -eu
. tools/pando/setup/scripts/library.sh
. tools/pando/setup/scripts/look.sh
. tools/pando/setup/scripts/act.sh
umask 077

if [ "$1" = members ]; then
	read_setup "$2"
	share_connections "${hosts%% *}"
	# shellcheck disable=SC2086 # lists of hosts
	reach $hosts $former 2>/dev/null
	seen=$(look_at_all)
	contact=$(printf '%s\n' "$seen" | tell contact)
	{ printf '%s\n' "$seen" && [ -n "$contact" ] && read_list "$contact"; } | tell lines >"$2/.pull/.running"
	exit
fi

folder=$2 host=$3
share_connections "$host"
ask_for_password "$host"

# fetch SCRIPT [ARGUMENT...]: the script runs as root, and copies files into its working directory.
fetch() (
	open_stage "$host"
	script=$1
	shift
	as_root "$host" "set -e; umask 022; mkdir $stage/f; trap 'rm -rf $stage/f' EXIT; cd $stage/f
		$script; tar -cf ../files.tar ." "$@"
	unstage_file files.tar "$folder.tar"
	tar -xf "$folder.tar" -C "$folder" --no-same-owner --no-same-permissions --no-overwrite-dir
)

mkdir "$folder"
# Programs stay out, since installing a file takes its execute permission.
# shellcheck disable=SC2016 # the host expands it
fetch '[ -s /etc/pando/pando.conf ] || { echo "there is no /etc/pando/pando.conf" >&2; exit 1; }
	find -L /etc/pando -maxdepth 1 -type f ! -empty \( ! -perm /111 -o -name pando.conf \) -exec cp -pL {} . \;'

conf=$folder/pando.conf
myid=$(data_directory "$conf")/myid dynamic=$(setting "$conf" '\(zookeeper\.\)\?dynamicConfigFile')
case $dynamic in '' | /*) ;; *) dynamic=/var/lib/pando/$dynamic ;; esac
if [ -z "$(setting "$conf" serverId)" ] || [ -n "$dynamic" ]; then
	# shellcheck disable=SC2016 # as above
	fetch '[ ! -s "$1" ] || cp -L -- "$1" .myid; [ -z "$2" ] || cp -L -- "$2" .dynamic' "$myid" "$dynamic"
fi
# pandod rewrites that file, so it must never be installed.
[ "${dynamic%/*}" != /etc/pando ] || rm -f -- "$folder/${dynamic##*/}"
chmod -R u+rw "$folder"
