#!/usr/bin/env bash
# test_aarch64.sh SOURCE_DIR: CRC-32C on an emulated ARM CPU is correct, and uses the CRC instructions exactly
# when the CPU has them.
# shellcheck source=tests/install/lib.sh
. "$(dirname "$0")/lib.sh"
need clang-22 aarch64-linux-gnu-ld qemu-aarch64
make_work_dir

clang-22 --target=aarch64-linux-gnu -std=gnu23 -O2 -Wall -Wextra -Wconversion -Werror -static -Wl,--wrap=getauxval \
	-I"$1" -o "$work/check" "$1/tests/install/crc32c_check.c" "$1/schema/runtime/rt_crc32c.c"

# Prints which implementations ran, from the emulator's log. The portable one always does, as the reference.
implementations() {
	qemu-aarch64 -d in_asm -D "$work/log" "$work/check" >&2 || fail "wrong results"
	sed -n 's/^IN: \(crc_armv8\|rt_crc32c_portable\)$/\1/p' "$work/log" | sort -u | xargs
}
expect "a CPU with the instructions" "crc_armv8 rt_crc32c_portable" "$(implementations)"
expect "a CPU without them" rt_crc32c_portable "$(HIDE_CRC=1 implementations)"
