#!/bin/sh
# install_conf.sh SAMPLE TARGET: run by `meson install`. Installs SAMPLE as TARGET unless that exists.
set -eu
target=${DESTDIR:-}$2
if [ -e "$target" ] || [ -L "$target" ]; then
	message="Keeping the existing $target"
else
	install -D -m 644 "$1" "$target"
	message="Installing $target"
fi
[ -n "${MESON_INSTALL_QUIET:-}" ] || printf '%s\n' "$message"
