"""The history of real servers across restarts, kill -9, a failing or full disk, a snapshot and a foreign file."""

import os
import pathlib
import shutil
import stat
import subprocess
import tempfile

import pytest

import built
import history_wire as hw
import zkwire
from datadir import MIB
from disks import small_disk, take_room
from ensemble import Ensemble
from pandotest import Checks, Pandod, Server, metric, wait_until
from variants import Variant

OPTIONS = {"full": False}  # only the full disk, which needs a mount
pytestmark = pytest.mark.threads
VARIANTS = [
    Variant("plain", pytest.mark.gate(stage="thread")),
    Variant("full", full=True),
]

EPHEMERAL = 1


def values(server: Server, path: str) -> tuple[list[bytes | None], str | None]:
    """Its values back to the newest gap, oldest first; and the gap's reason."""
    with server.client() as client:
        page = hw.changes(client, path, flags=hw.DATA | hw.BACKWARDS)
    return [change.after for change in reversed(page.changes)], page.gap.reason


def write(server: Server, *data: bytes) -> int:
    with server.client() as client:
        for value in data:
            reply = client.call("set", "/a", value)
            if reply.err != 0:
                reply = client.call("create", "/a", value)
        return reply.zxid


def refusal(server: Server, path: str, zxid: int) -> int:
    with server.client() as client:
        try:
            hw.nodes(client, path, zxid)
        except hw.Refused as refused:
            return refused.err
    return 0


@pytest.mark.when(full=False)
def test_restarts_leave_no_gap(t: Checks) -> None:
    """The state file is flushed ten times as often as the history commits by itself."""
    with Pandod({"stateIntervalMs": 10}) as server:
        written = []
        for round_number in range(6):
            batch = [b"%d.%d" % (round_number, n) for n in range(20)]
            write(server, *batch)
            written += batch
            if round_number == 0:
                t.eq(server.terminate(), 0, "a clean stop")
            elif round_number % 2:
                wait_for_flush(server)
            server.restart()
        t.eq(values(server, "/a"), (written, None), "every change, once")
        modes = {stat.S_IMODE(path.stat().st_mode) for path in pathlib.Path(server.data).glob("*.db*")}
        t.eq(modes, {0o600}, "the files are as private as the state file")


def wait_for_flush(server: Server) -> None:
    """A flush batch is only cut once the one before it is in the state file."""
    for _ in range(2):
        with server.client():
            wait_until(lambda: metric(server, "zk_pando_state_rows_waiting") == 0, "a flush", pause=0.002)


@pytest.mark.when(full=False)
def test_switched_off_damaged_or_replaced(t: Checks) -> None:
    with Pandod() as server:
        path = pathlib.Path(server.data, "history.db")
        first = write(server, b"1")
        server.terminate()
        server.settings["history.enable"] = "false"
        server.start()
        write(server, b"2")
        t.eq(refusal(server, "/a", first), hw.OFF, "while it is off")
        server.terminate()
        del server.settings["history.enable"]
        server.start()
        write(server, b"3")
        t.eq(values(server, "/a"), ([b"3"], "off"), "after it was off")
        t.eq(refusal(server, "/a", first), hw.GAP, "across the gap")
        t.eq(metric(server, "zk_pando_history_gaps"), 1, "the metric")

        server.terminate()
        path.write_bytes(path.read_bytes()[:4096] + b"\xff" * 20000)
        server.start()
        write(server, b"4")
        t.eq(values(server, "/a"), ([b"4"], "damaged"), "with a corrupt file")
        t.ok(server.output.wait_line(lambda line: str(path) in line, zkwire.PATIENCE), "the log names the file")

        server.terminate()
        done = subprocess.run([server.path, "--check-data", server.data], capture_output=True, check=False)
        t.eq(done.returncode, 0, f"--check-data beside the file: {done.stderr!r}")
        with Pandod() as stranger:
            write(stranger, *[b"foreign"] * 50)
            stranger.terminate()
            shutil.copy(pathlib.Path(stranger.data, "history.db"), path)
        server.start()
        write(server, b"5")
        t.eq(values(server, "/a"), ([b"5"], "replaced"), "with another ensemble's file")


@pytest.mark.when(full=False)
def test_a_failing_file_stops_nothing(t: Checks) -> None:
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        faults = pathlib.Path(folder, "faults")
        os.environ.update(LD_PRELOAD=built.FAULTY_DISK, PANDO_FAULTS=str(faults),
                          ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
        try:
            server = Pandod({"stateIntervalMs": 10})
        finally:
            del os.environ["LD_PRELOAD"]
        with server:
            write(server, b"1")
            faults.write_text("write history.db 5\n")
            write(server, b"2")
            wait_until(lambda: values(server, "/a") == ([], "damaged"), "a gap")
            faults.unlink()
            wait_until(lambda: write(server, b"3") and values(server, "/a")[0], "a new file")
            t.eq(values(server, "/a")[1], "damaged", "what comes before it")


@pytest.mark.when(full=False)
def test_an_ensemble(t: Checks) -> None:
    settings = {"logSegmentBytes": 1200000, "jute.maxbuffer": 100000, "logRetainBytes": 0, "stateIntervalMs": 20,
                "minSessionTimeout": 300}
    with Ensemble(Pandod, settings=settings) as ensemble:
        leader = ensemble.wait_leader()
        lagging, other = ensemble.others(leader)
        silent = other.client(timeout=600)
        silent.must("create", "/held", b"", flags=EPHEMERAL)
        for member in ensemble:
            with member.client() as client:
                wait_until(lambda c=client: c.must("sync", "/") and c.err("exists", "/held") != 0, "the expiry")
                gone = hw.changes(client, "/held").changes[-1]
                t.eq((gone.kind, gone.cause, gone.member), ("deleted", "expired", other.number), "why it went")
                t.ok(gone.silence_ms >= 600, f"after {gone.silence_ms} ms of silence")
                story = hw.changes(client, scope=hw.SESSION, session=gone.session).changes
                t.eq([(event.kind, event.member) for event in story],
                     [("opened", other.number), ("ended", other.number)], "the session's story")
                t.eq(story[0].address, "127.0.0.1", "its address")
        silent.drop()

        lagging.terminate()
        first = write(leader, b"missed")
        wait_until(lambda: write(leader, *[b"x" * 90000] * 10) and metric(leader, "zk_pando_log_recycled") > 4,
                   "the leader to drop the entries")
        lagging.start()
        ensemble.wait_whole()
        write(lagging, b"seen")
        seen, reason = values(lagging, "/a")
        t.eq((seen[-1], reason), (b"seen", "snapshot"), "after a snapshot")
        t.eq((refusal(lagging, "/a", first), refusal(other, "/a", first)), (hw.GAP, 0), "another member knows")


@pytest.mark.when(full=True)
def test_a_full_disk_takes_the_history_first(t: Checks) -> None:
    settings = {"logSegmentBytes": 1200000, "jute.maxbuffer": 100000, "logRetainBytes": 0, "stateIntervalMs": 20,
                "diskReserveBytes": 8 * MIB}
    with small_disk(64) as disk, Pandod(settings, folder=disk) as server, server.client() as client:
        write(server, b"")
        while hw.status(client).bytes < 16 * MIB:  # each value in a node of its own, so that thinning cannot help
            path = "/" + os.urandom(8).hex()
            for call, data in ("create", b""), ("set", os.urandom(90000)), ("set", b""):
                assert client.err(call, path, data) == 0
        ballast = take_room(disk, 6 * MIB)  # below the reserve
        t.eq(client.err("create", "/grows"), 0, "at once, the tree may grow")
        for _ in range(3):  # at first, the log and the history's WAL may give enough
            wait_until(lambda: shutil.disk_usage(disk).free > 11 * MIB, "the history to shrink")
            status = hw.status(client)
            if status.oldest_zxid > 0:
                break
            take_room(disk, 9 * MIB)
        t.ok(status.oldest_zxid > 0 and not status.gaps, f"only the oldest changes went: {status}")
        t.ok("are refused" not in server.stderr(), "no write was ever refused")

        wait_until(lambda: take_room(disk, 2 * MIB) and not list(pathlib.Path(server.data).glob("history*")),
                   "the history to go")
        t.eq(client.err("delete", "/grows"), 0, "the server goes on")
        t.eq(values(server, "/grows"), ([], "disk full"), "and says what it lacks")
        os.unlink(ballast)
        wait_until(lambda: client.err("set", "/a", b"again") == 0 and values(server, "/a")[0], "recording to resume")
        t.eq(values(server, "/a")[1], "disk full", "after a gap")


@pytest.mark.when(full=True)
def test_the_history_makes_room_for_a_snapshot(t: Checks) -> None:
    settings = {"logSegmentBytes": 1200000, "jute.maxbuffer": 100000, "logRetainBytes": 0, "stateIntervalMs": 20,
                "diskReserveBytes": 8 * MIB}
    with small_disk(96) as one, small_disk(96) as two, \
            Ensemble(Pandod, settings=settings, folders={1: one, 2: two}) as ensemble:
        ensemble[3].terminate()
        leader = ensemble.wait_leader()
        with leader.client() as client:
            for number in range(80):
                client.must("create", f"/n{number}", os.urandom(90000))
            while hw.status(client).bytes < 20 * MIB:
                write(leader, *[os.urandom(90000) for _ in range(10)])
        for disk in (one, two):
            take_room(disk, 13 * MIB)  # enough for the history, but not for the reserve and a snapshot
        ensemble[3].start()
        ensemble.wait_whole()
        write(ensemble[3], b"seen")
        t.eq(values(ensemble[3], "/a")[1], "snapshot", "how the member caught up")
