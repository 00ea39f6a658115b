"""The history queries of schema/wire.def on a zkwire.Client, written independently of the server's codecs."""

import struct
from typing import Any, NamedTuple

import zkwire
from zkwire import Reader, buf, i32, i64, text

STATUS, CHANGES, NODES = 1080, 1081, 1082
OFF, PRUNED, GAP, AHEAD = -1080, -1081, -1082, -1083
NODE, CHILDREN, SUBTREE, SESSION, SESSION_ALL = range(5)
DATA, ACL, BACKWARDS = 1, 2, 4
STOP_MORE, STOP_END, STOP_OLDEST, STOP_GAP = range(4)
KINDS = [None, "created", "deleted", "data", "acl", "opened", "attached", "ended"]
CAUSES = [None, "request", "closed", "expired", "disconnected", "ttl", "container", "membership"]
REASONS = [None, "overload", "snapshot", "disk full", "off", "crash", "replaced", "damaged"]

Position = tuple[int, int]


class Refused(Exception):
    def __init__(self, err: int) -> None:
        super().__init__(f"the history query failed with {err}")
        self.err = err


class Gap(NamedTuple):
    after_zxid: int
    last_zxid: int
    reason: str | None


class Status(NamedTuple):
    zxid_at: int
    oldest_zxid: int
    newest_zxid: int
    bytes: int
    gaps: list[Gap]


class Change(NamedTuple):
    zxid: int
    kind: str | None
    cause: str | None
    session: int
    member: int
    silence_ms: int
    address: str
    identities: list[tuple[str, str]]
    path: str
    before: bytes | None
    after: bytes | None


class Page(NamedTuple):
    changes: list[Change]
    hidden: int
    stop: int
    next: Position
    gap: Gap


def _fields(r: Reader, layout: str) -> tuple[Any, ...]:
    return struct.unpack(">" + layout, r.take(struct.calcsize(">" + layout)))


def _gap(r: Reader) -> Gap:
    after, last, _, _, reason = _fields(r, "qqqqB")
    return Gap(after, last, REASONS[reason])


def _data(r: Reader) -> bytes | None:
    """Of a history_version."""
    _, data, _, _, _ = r.flag(), r.buf(), r.acl(), r.stat(), r.i64()
    return data


def _change(r: Reader) -> Change:
    zxid, _, _, kind, cause, _, _, session, member, _, silence_ms = _fields(r, "qiqBBBiqiiq")
    return Change(zxid, KINDS[kind], CAUSES[cause], session, member, silence_ms, r.text(),
                  r.vec(lambda: (r.text(), r.text())), r.text(), _data(r), _data(r))


def _reader(reply: zkwire.Reply) -> Reader:
    if reply.err != 0:
        raise Refused(reply.err)
    return Reader(reply.body)


def status(client: zkwire.Client, time_ms: int = -1) -> Status:
    r = _reader(client.call_raw(STATUS, i64(time_ms)))
    _, _, zxid_at, oldest, _, newest, _, size, _, _ = _fields(r, "Iqqqqqqqqq")
    return Status(zxid_at, oldest, newest, size, r.vec(lambda: _gap(r)))


def send_changes(client: zkwire.Client, path: str = "", *, scope: int = NODE, flags: int = DATA, session: int = 0,
                 start: Position = (0, 0), end: Position = (0, 0), limit: int = 0, wait_ms: int = 0) -> None:
    client.send_raw(CHANGES, bytes([scope, flags]) + text(path) +
                    struct.pack(">qqiqiii", session, *start, *end, limit, wait_ms))


def receive_changes(client: zkwire.Client) -> Page:
    r = _reader(client.recv())
    return Page(r.vec(lambda: _change(r)), r.i32(), r.take(1)[0], _fields(r, "qi"), _gap(r))


def changes(client: zkwire.Client, path: str = "", **query: Any) -> Page:
    """All pages, up to the end of the range or the first gap, as one."""
    found: list[Change] = []
    while True:
        send_changes(client, path, **query)
        page = receive_changes(client)
        found += page.changes
        if page.stop != STOP_MORE:
            return page._replace(changes=found)
        query["end" if query.get("flags", 0) & BACKWARDS else "start"] = page.next


def nodes(client: zkwire.Client, path: str, zxid: int, scope: int = SUBTREE) -> dict[str, bytes | None]:
    """Paths and their data as of the zxid."""
    found, cursor = {}, b""
    while True:
        r = _reader(client.call_raw(NODES, bytes([scope, DATA]) + text(path) + i64(zxid) + buf(cursor) + i32(0)))
        for _ in range(r.i32()):
            name, _ = r.text(), r.take(1)
            found[name] = _data(r)
        cursor = r.buf()
        if not cursor:
            return found
