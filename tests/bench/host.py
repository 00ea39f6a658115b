"""What the host of a virtual machine takes away.

For seconds or minutes it may give the processors to others. A server that is measured meanwhile seems half as fast, and
the one whose turn comes after that wins. The kernel counts this time ("steal"), so such a measurement can be told by
something other than its result, and made again: by one rule for every kind of server."""

import statistics
import time

CALM = 0.02  # of the processors' time
TRIES = 5
PAUSE_S = 2


def ticks():
    """Of all processors: those that were taken away, and all."""
    with open("/proc/stat", encoding="ascii") as stat:
        fields = [int(field) for field in stat.readline().split()[1:9]]
    return fields[7], sum(fields)


class Host:
    """patience_s: how much longer everything together may take for it."""

    def __init__(self, patience_s):
        self.patience_s, self.shares = patience_s, []

    @staticmethod
    def once(measure):
        stolen_before, all_before = ticks()
        found = measure()
        stolen, everything = ticks()
        return {**found, "stolen": (stolen - stolen_before) / max(everything - all_before, 1)}

    def calmest(self, measure, prepare=lambda: None):
        """The dict that measure() returns, of the try of which least was taken; "stolen" in it says which share."""
        prepare()
        tries = [self.once(measure)]
        while tries[-1]["stolen"] > CALM and len(tries) < TRIES and self.patience_s > 0:
            begun = time.monotonic()
            time.sleep(PAUSE_S)
            prepare()
            tries.append(self.once(measure))
            self.patience_s -= time.monotonic() - begun
        best = min(tries, key=lambda found: found["stolen"])
        self.shares.append(best["stolen"])
        return best

    def text(self):
        return steal_text(self.shares)


def steal_text(shares: list[float]) -> list[str]:
    """A line on the steal time of these measurements; none on a machine that is nobody's guest."""
    if not any(shares):
        return []
    return [f"The host took {100 * statistics.median(shares):.1f} % of the CPU time "
            f"(median of all measurements; at most {100 * max(shares):.0f} %)."]
