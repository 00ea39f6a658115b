"""Completes pando-metrics(7) from the table of metrics. Each comment in the table begins a subsection."""

from __future__ import annotations

import pathlib
import re
import sys
from typing import Iterator

from from_headers import item

TABLE = pathlib.Path(__file__).resolve().parents[1] / "daemon/admin/admin_metrics.c"
COUNTERS = "daemon/base/counters.def"
REGION = re.compile(r"^> Described in \[admin_metrics\.c\].*(?:\n> .*)*", re.M)
FIELD = r'(NULL|(?:"[^"]*"\s*)+)'
ROW = re.compile(rf"\{{ {FIELD},\s+{FIELD},\s+{FIELD},([^,]*),")
# The macros that stand for a row's names.
MACROS = {
    r'(?s)\w+_COUNTER\(\w+, (.*?)\)\n': r'{ \1, 0, }',
    r'LIMIT\("(\w+)"\)': r'"pando_limit_hits_total{limit=\1}"',
    rf'HANDLED\("(\w+)", \w+, {FIELD}\)': r'"grpc_server_handled_total{grpc_code=\1}", \2, ETCD,',
    rf'TLS_REFUSED\("(\w+)", \w+,\s+{FIELD},\s+{FIELD}\)':
        r'{ "zk_pando_tls_client_refused_\1", "pando_tls_failures_total{reason=\1}", \2, 0, }'
        r'{ "zk_pando_tls_peer_refused_\1", "pando_tls_peer_failures_total{reason=\1}", \3, 0, }',
}
NOTES = {
    "ENSEMBLE": "Not on a standalone server.",
    "LEADER": "Only on the leader.",
    "EACH": "Only on the leader, for each other member.",
    "LINK": "On every member, for each other one.",
    "METRIC_AUDIT": "Only with an audit log.",
    "ETCD": "Only with `etcdAddress`.",
}


def string(field: str) -> str:
    return "".join(re.findall(r'"([^"]*)"', field))


def blocks() -> Iterator[str]:
    table = TABLE.read_text(encoding="utf-8").partition("metrics[] = {")[2].partition("\n};")[0]
    counters = (TABLE.parents[2] / COUNTERS).read_text(encoding="utf-8").rpartition("#endif")[2]
    table = table.replace(f'#include "{COUNTERS}"', counters)
    for macro, row in MACROS.items():
        table = re.sub(macro, row, table)
    rows = [(string(m[1]), string(m[2])) for m in ROW.finditer(table)]
    if len(rows) != table.count("{ "):
        sys.exit(f"{TABLE}: a row has a form that {__file__} cannot read; add its macro there")
    for m in re.finditer(rf"{ROW.pattern}|/\* ([^.]*)\.", table):
        if m[5]:
            yield "### " + m[5]
            continue
        mntr, name, text = map(string, m.group(1, 2, 3))
        family, brace, _ = name.partition("{")
        if text:
            members = [row for row in rows if row[1].startswith(family + brace)] if brace else [(mntr, name)]
            notes = [NOTES[flag] for flag in re.findall(r"\w+", m[4]) if flag in NOTES]
            yield item(", ".join(f"`{each}`" for row in members for each in row if each), " ".join([text, *notes]), "")
        elif not brace:
            sys.exit(f"{TABLE}: {mntr or name} needs a help string")


def expand(page: str) -> str:
    return REGION.sub(lambda _: "\n\n".join(blocks()), page)
