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
        self.patience_s, self.repeated, self.shares = patience_s, 0, []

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
        self.repeated += len(tries) > 1
        self.shares.append(best["stolen"])
        return best

    def text(self):
        """Lines that say how it went; none on a machine that is nobody's guest."""
        if not self.repeated and not any(self.shares):
            return []
        median, most = 100 * statistics.median(self.shares), 100 * max(self.shares)
        return steal_text(median, most, len(self.shares), self.repeated)


def steal_text(median: float, most: float, count: int, repeated: int) -> list[str]:
    """Reports steal time in percent, and how many of `count` measurements were repeated because of it."""
    return [f"CPU steal time was {median:.1f} % (median; at most {most:.0f} %).",
            f"{repeated} of {count} measurements were repeated because it exceeded {100 * CALM:g} %.",
            "The attempt with the least steal time counts, whatever its result."]
