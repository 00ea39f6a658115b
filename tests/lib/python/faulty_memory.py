"""Memory that fails, for a server that the test has started."""

import re


def flip(pid, text):
    """Changes a bit of every copy of that text in the process, and returns their number."""
    found = 0
    with open("/proc/%d/maps" % pid, encoding="ascii") as maps, \
            open("/proc/%d/mem" % pid, "r+b", buffering=0) as memory:
        for area in re.findall(r"^(\w+)-(\w+) rw.* 0 *(?:\[heap\])?$", maps.read(), re.M):
            begin, end = (int(part, 16) for part in area)
            if end - begin > 1 << 28:
                continue  # a sanitizer's
            try:
                memory.seek(begin)
                data = memory.read(end - begin)
            except OSError:
                continue
            for match in re.finditer(re.escape(text), data):
                memory.seek(begin + match.start())
                memory.write(bytes([text[0] ^ 1]))
                found += 1
    return found
