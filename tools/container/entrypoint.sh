#!/bin/sh
# The image's entry point. It runs pandod with the container's settings, or any other command as it is:
#
#   (nothing)                      serve
#   --check, --restore FILE, ...   pandod with these options
#   zkServer.sh start-foreground   serve; this is the official ZooKeeper image's command
#   pando status                   another command
set -eu

case "$*" in
'zkServer.sh start-foreground') set -- ;;
zkServer.sh* | zkCli.sh*)
	echo "$1 is not in this image: give no command to serve, or use pando; see pando(1)" >&2
	exit 2
	;;
pandod | 'pandod '*) shift ;;
esac

case "${1:--}" in
-*) ;;
*) exec "$@" ;;
esac

# A configuration file among the options replaces the one in the configuration directory.
conf_dir=${ZOO_CONF_DIR:-/conf}
for option; do
	case "$option" in
	-c* | --config | --config=*) exec pandod --env "$@" ;;
	esac
done
if [ -e "$conf_dir/pando.conf" ] && [ -e "$conf_dir/zoo.cfg" ]; then
	echo "$conf_dir has both pando.conf and zoo.cfg; remove one of them" >&2
	exit 1
fi
for file in "$conf_dir/pando.conf" "$conf_dir/zoo.cfg"; do
	if [ -e "$file" ] || [ -L "$file" ]; then
		exec pandod --env -c "$file" "$@"
	fi
done
# Without this, a file in a directory that cannot be entered would be skipped, with all that it enforces.
if { [ -e "$conf_dir" ] || [ -n "${ZOO_CONF_DIR:-}" ]; } && ! { [ -d "$conf_dir" ] && [ -x "$conf_dir" ]; }; then
	echo "cannot enter $conf_dir as user $(id -u); check its permissions, and ZOO_CONF_DIR" >&2
	exit 1
fi
exec pandod --env "$@"
