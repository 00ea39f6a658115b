"""What `compare` found, as tables, as pictures, and in README.md."""

import pathlib
import re
import statistics
import sys

import compare_picture as picture
import jvm
import pandotest
from figures import amount, markdown, ratio, said


class Line:
    """One row with what was found, by kind of server: the value of `each` round, and their median in `values`."""

    def __init__(self, row, found, scale):
        self.row, self.found, self.name = row, found, row.title(scale)
        self.each = {kind: [value for one in rounds if (value := row.value([one])) is not None]
                     for kind, rounds in found.items()}
        self.values = {kind: statistics.median(values) for kind, values in self.each.items() if values}

    def advantage(self):
        """How many times better pando is than ZooKeeper; None without both."""
        ours, theirs = self.values.get("pando"), self.values.get("zookeeper")
        return None if not ours or not theirs else ours / theirs if self.row.more else theirs / ours

    def versus(self, kind):
        ours, theirs = self.each.get("pando", []), self.each.get(kind, [])
        return ratio(ours, theirs) if self.row.more else ratio(theirs, ours)

    def cell(self, kind):
        live_mb = self.found[kind][0].get("live_mb") if kind in self.values and self.row.unit == "MB" else None
        return amount(self.values.get(kind), self.row.unit) + (" (%.0f live)" % live_mb if live_mb else "")


def java_version(library, package):
    named = [found[1] for jar in jvm.jars(library) if (found := re.search(r"-(\d[\d.]*)\.jar$", jar))]
    return named[0] if named else said("dpkg-query", "-Wf", "${source:Upstream-Version}", package)


def zookeeper():
    return "ZooKeeper " + java_version("zookeeper", "zookeeper")


def tables(lines, options):
    """In Markdown: one server, three servers, and what the history costs."""
    names = {"pando": "pando", "floor": "constants", "zookeeper": zookeeper(),
             "before": options.before and said(options.before, "--version").split()[-1]}
    others, out = [kind for kind in options.servers if kind != "pando"], []
    for servers, title in ((1, "One server"), (3, "Three servers")):
        out += markdown(
            [title, *(names[kind] for kind in options.servers), *("vs. " + names[kind].split()[0] for kind in others)],
            [[line.name, *map(line.cell, options.servers), *map(line.versus, others)]
             for line in lines if line.row.servers == servers and not line.row.only])
    out += markdown(["The history", "Servers", "vs. without"],
                    [[line.name, str(line.row.servers), line.versus("no-history")]
                     for line in lines if "no-history" in line.found])
    java = " ".join(said("java", "-version").replace('"', "").replace("version ", "").split()[:2])
    return [*out, "%d rounds of %g s. Java is %s, with its default options." % (options.rounds, options.seconds, java)]


def publish_picture(lines, machine):
    rates = [line for line in lines if line.row.more and line.advantage()]
    pathlib.Path(pandotest.ROOT, "docs/images/speed.svg").write_text(
        picture.draw(rates, "%s. %s" % (zookeeper(), machine)), encoding="utf-8")


def publish_headlines(lines):
    path = pathlib.Path(pandotest.ROOT, "README.md")
    text = re.sub(r"(?<=\| pando \| )ZooKeeper [\d.]+", zookeeper().rpartition(".")[0], path.read_text("utf-8"))
    for line in (line for line in lines if isinstance(line.row.headline, str)):
        cells = [line.row.headline, *(amount(line.values.get(kind), line.row.unit) for kind in ("pando", "zookeeper"))]
        text, count = re.subn(r"(?m)^\| %s \|.*" % re.escape(cells[0]), "| %s |" % " | ".join(cells), text)
        if count == 0:
            print("README.md has no row %r; correct its headline in compare_rows.py" % cells[0], file=sys.stderr)
    path.write_text(text, encoding="utf-8")
