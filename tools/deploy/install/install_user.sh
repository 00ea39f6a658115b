#!/bin/sh
# install_user.sh PREFIX: run by `meson install`. Creates the service's user, if the unit was installed where a running
# systemd finds it.
set -eu
[ -z "${DESTDIR:-}" ] && [ "$(id -u)" = 0 ] && [ -d /run/systemd/system ] || exit 0
[ "$1" = /usr ] || [ "$1" = /usr/local ] || exit 0
# An id in this range is one that systemd has lent to a running service with DynamicUser, as older units had.
if uid=$(id -u pando 2>/dev/null) && { [ "$uid" -lt 61184 ] || [ "$uid" -gt 65519 ]; }; then
	exit 0
fi
# With --root, it looks only at the files, and so does not see such a user.
systemd-sysusers --root=/ - <"$1/lib/sysusers.d/pando.conf"
