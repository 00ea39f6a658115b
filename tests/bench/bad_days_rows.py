"""For bad_days.py: the days. Each measurement has a new server, in a memory cgroup."""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence

import cgroups
import crowding
import disks
import figures
import pandotest
import surroundings
import wires
import zkwire
from ensemble import Ensemble
from figures import Round
from load import Group, in_ms, period
from slow_links import preloaded

CHART_MEMORY, MUCH_MEMORY = 1 << 30, 16 << 30
ROUND_TRIP_US = 600
SESSION_MS = 600000  # since these clients send no pings
DISTURBANCE_PERIOD_S = 5
PATIENCE_S = 90  # a backup or a resync that takes longer counts as failed


class Trial:
    """One measurement of one build. Whatever it starts ends with the `stack`."""

    def __init__(self, run: figures.Run, pandod: str, stack: contextlib.ExitStack) -> None:
        self.run, self.pandod, self.stack = run, pandod, stack
        self.seconds: float = run.options.seconds
        self.pando = run.built("tools/pando")
        self.server: pandotest.Pandod

    def start(self, prefix: Sequence[str] = (), folder: str | None = None, memory: int = CHART_MEMORY,
              host: str = "127.0.0.1", **settings: object) -> None:
        """The server has an HTTP port, as an installed one does, since that takes a part of its memory."""
        container = self.stack.enter_context(cgroups.container(memory))
        settings.update(maxClientCnxns=0, maxSessionTimeout=SESSION_MS, backupFromLoopback="true",
                        httpAddress=f"127.0.0.1:{pandotest.free_port()}")
        self.server = self.stack.enter_context(pandotest.Pandod(settings, folder=folder, start=False))
        self.server.path, self.server.host = self.pandod, host
        command = self.server.command
        self.server.command = lambda: [*container.prefix, *prefix, *command()]
        self.server.start()

    def start_behind_link(self, rate: str) -> None:
        link = surroundings.link(self.run.built("tests/bench/delay_line"), rate, ROUND_TRIP_US)
        self.start(self.stack.enter_context(link), host=wires.host(surroundings.FAR))

    def start_on_volume(self, nodes: int, **settings: object) -> tuple[object, ...]:
        """With so many nodes of 1 kB. Returns the load that sets them at random."""
        volume = surroundings.Volume(self.stack)
        self.start(volume.prefix, volume.folder, MUCH_MEMORY, "127.0.0.1", **settings)
        return self.fill(nodes, [self.server], [volume])

    def fill(self, nodes: int, servers: Iterable[pandotest.Server],
             volumes: Iterable[surroundings.Volume]) -> tuple[object, ...]:
        load = ("set", "--nodes", nodes, "--size", 1000)
        self.bench(*load, "--keep", "--count", 1000, "--warmup", 0)
        figures.settle(servers, 60, 2)
        for volume in volumes:
            volume.limit()
        return (*load, "--kept")

    def group(self) -> Group:
        return Group("pando", [self.server], None, None, self.pando)

    def bench(self, *load: object) -> Round:
        """Raises an exception if a client is disconnected."""
        return in_ms(self.group().bench(*load))

    def keep_running(self, *load: object) -> None:
        process = self.stack.enter_context(self.group().running(*load, "--seconds", 3600))
        self.stack.callback(process.kill)

    def command(self, *words: str) -> list[str]:
        return [self.pando, "-s", self.server.hosts, *words]

    def disturb(self, action: Callable[[], None]) -> None:
        """Repeats the action in the background, beginning in a second."""
        def repeat() -> None:
            due = time.monotonic() + 1
            while not ended.wait(due - time.monotonic()):
                action()
                due += DISTURBANCE_PERIOD_S
        ended = threading.Event()
        pool = self.stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        self.stack.callback(pool.submit(repeat).result)
        self.stack.callback(ended.set)


# ---- The network ----

class Reader:
    """A healthy client, which reads as fast as it can. If it is cut off, it resumes its session and starts over."""

    def __init__(self, trial: Trial, paths: list[str], size: int) -> None:
        self.server, self.paths, self.size = trial.server, paths, size
        self.client = self.server.client(timeout=SESSION_MS)
        self.disconnections = 0
        trial.stack.callback(self.client.drop)

    async def join_loop(self) -> None:
        self.input, self.output = await asyncio.open_connection(sock=self.client.sock)

    async def next_frame(self) -> bytes:
        return await self.input.readexactly(int.from_bytes(await self.input.readexactly(4), "big"))

    async def reconnect(self) -> None:
        session = self.client.session
        self.output.close()
        self.input, self.output = await asyncio.open_connection(*self.server.address)
        request = zkwire.connect_request(timeout=SESSION_MS, session=session.id, password=session.password)
        self.output.write(zkwire.frame(request))
        await self.next_frame()

    async def read_after(self, step: "Step") -> float:
        """Takes the step, and then reads and watches its nodes. Returns the time at which it had them all."""
        while True:
            try:
                await step(self)
                self.output.write(b"".join(self.client.encode("get", path, True) for path in self.paths))
                for _ in self.paths:
                    reply = zkwire.Reply(await self.next_frame(), zkwire.ANSWERS["get"])
                    assert len(reply.value[0]) == self.size
                return time.monotonic()
            except (ConnectionError, asyncio.IncompleteReadError):
                self.disconnections += 1
                step = Reader.reconnect


Step = Callable[[Reader], Awaitable[object]]


async def stampede(trial: Trial, readers: list[Reader], step: Step,
                   cause: Callable[[], object] = lambda: None) -> Round:
    """Three times, all readers take the step and read at once. The rate counts the readers that were served. They
    share an event loop: as threads, they would take several times the server's CPU time, and set the rate."""
    waves = []
    await asyncio.gather(*map(Reader.join_loop, readers))
    for _ in range(3):
        figures.settle([trial.server])
        begun = time.monotonic()
        cause()
        ends = asyncio.gather(*(reader.read_after(step) for reader in readers))
        waves.append([end - begun for end in await asyncio.wait_for(ends, zkwire.PATIENCE)])
    for reader in readers:
        reader.output.close()
    delays = [delay for wave in waves for delay in wave]
    return {"per_second": len(delays) / sum(map(max, waves)), "p99": 1000 * statistics.quantiles(delays, n=100)[98],
            "disconnections": sum(reader.disconnections for reader in readers)}


def watchers(trial: Trial) -> Round:
    trial.start_behind_link("1gbit")
    size = 600000
    with trial.server.client(timeout=SESSION_MS) as writer:
        writer.must("create", "/state")
        readers = [Reader(trial, ["/state"], size) for _ in range(300)]
        for reader in readers:
            reader.client.must("get", "/state", True)
        return asyncio.run(stampede(trial, readers, Reader.next_frame,
                                    lambda: writer.must("set", "/state", os.urandom(size))))


def herd(trial: Trial) -> Round:
    trial.start_behind_link("1gbit")
    paths, size = [f"/config-{number}" for number in range(4)], 50000
    with trial.server.client() as writer:
        for path in paths:
            writer.must("create", path, os.urandom(size))
    return asyncio.run(stampede(trial, [Reader(trial, paths, size) for _ in range(1000)], Reader.reconnect))


def bystander(trial: Trial) -> Round:
    """The bystander is on the server's host, so that only the server can hold it up."""
    def read_until_served() -> list[float]:
        delays = []
        while not served.wait(0.02):
            begun = time.monotonic()
            other.must("get", "/small")
            delays.append(1000 * (time.monotonic() - begun))
        return delays
    network = trial.stack.enter_context(contextlib.closing(wires.Wires()))
    network.join(surroundings.FAR)
    crowding.narrow_wire(surroundings.FAR, 400)
    crowding.use_reno()
    trial.start(host=wires.host(wires.HERE))
    other, served = trial.stack.enter_context(trial.server.client(timeout=SESSION_MS)), threading.Event()
    other.must("create", "/small", os.urandom(20000))
    other.must("create", "/large", os.urandom(900000))
    with network.inside(surroundings.FAR):
        readers = [trial.stack.enter_context(trial.server.client(timeout=SESSION_MS)) for _ in range(800)]
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        delays = pool.submit(read_until_served)
        stack.callback(served.set)
        crowding.call_together({reader: reader.encode("get", "/large") for reader in readers})
    return {"longest": max(delays.result())}


def large_sets(trial: Trial) -> Round:
    trial.start_behind_link("10gbit")  # a slower link would be the limit itself
    return trial.bench("set", "--connections", 1, "--in-flight", 1, "--nodes", 1, "--size", 900000, "--values", "json",
                       "--seconds", trial.seconds / 2)


# ---- The disk. Clients use loopback, since a link's delay would hide a part of the disk's. ----

def neighbour(trial: Trial) -> Round:
    def write_and_sync() -> None:
        with tempfile.TemporaryFile() as out:
            out.writelines([megabyte] * 160)
            os.fsync(out.fileno())
    megabyte = os.urandom(10**6)
    trial.start()
    trial.disturb(write_and_sync)
    return trial.bench("set", "--connections", 4, "--in-flight", 1, "--seconds", trial.seconds)


def hiccups(trial: Trial) -> Round:
    def slow_down() -> None:
        faults.write_text("sync / +30")
        time.sleep(0.14)  # the fifth has begun
        faults.write_text(usual)
    folder = trial.stack.enter_context(disks.small_disk(4096))
    faults, usual = pathlib.Path(folder, "faults"), "sync / +0.1"
    faults.write_text(usual)
    trial.start(preloaded(trial.run.built("tests/proc/faulty_disk.so"), PANDO_FAULTS=faults), folder, MUCH_MEMORY)
    trial.disturb(slow_down)
    return trial.bench("lock", "--connections", 8, "--seconds", trial.seconds)


def stop(trial: Trial) -> Round:
    found = trial.bench(*trial.start_on_volume(400000), "--rate", 500, "--seconds", 6 * trial.seconds)
    begun = time.monotonic()
    if trial.server.terminate() != 0:
        raise RuntimeError(trial.server.last_words())
    return {"p99": found["p99"], "stop_s": time.monotonic() - begun}


def backup(trial: Trial) -> Round:
    load = (*trial.start_on_volume(400000), "--rate", 2000)
    found = {"p99": trial.bench(*load, "--seconds", 6 * trial.seconds)["p99"]}
    trial.keep_running(*load)
    command = ["timeout", str(PATIENCE_S), *trial.command("backup", "-")]
    begun = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0) as process:
        assert process.stdout is not None
        while process.stdout.read(1 << 20):
            found.setdefault("first_byte_s", time.monotonic() - begun)
    if process.returncode == 0:
        found["backup_s"] = time.monotonic() - begun
    return {**found, "failures": process.returncode != 0}


def light_backup(trial: Trial) -> Round:
    trial.start_on_volume(400000)
    with trial.group().running("probe") as probe:
        period(probe)
        begun = time.monotonic()
        subprocess.run(trial.command("backup", "-"), stdout=subprocess.DEVNULL, check=True)
        return {"backup_s": time.monotonic() - begun, "p99": in_ms(period(probe))["p99"]}


def resync(trial: Trial) -> Round:
    volumes = {number: surroundings.Volume(trial.stack) for number in (1, 2, 3)}
    members = trial.stack.enter_context(Ensemble(pandotest.Pandod, 3, {**figures.USUAL, "logRetainBytes": 0}, False,
                                                 {number: volume.folder for number, volume in volumes.items()}))
    members.prefix = lambda number: volumes[number].prefix
    members.use_release(trial.pandod)
    trial.server = members.mend()
    empty = members.others(trial.server)[0]
    empty.kill9()
    empty.wipe()
    trial.keep_running(*trial.fill(400000, members, volumes.values()), "--rate", 2000)
    time.sleep(trial.seconds)
    begun = time.monotonic()
    with contextlib.suppress(TimeoutError):
        pandotest.wait_until(empty.start().mode, "the resync", PATIENCE_S, pause=0.2)
        return {"resync_s": time.monotonic() - begun, "failures": 0}
    return {"failures": 1}


def low_space(trial: Trial) -> Round:
    trial.keep_running(*trial.start_on_volume(200000, logRetainBytes=0), "--rate", 2000)
    time.sleep(4 * trial.seconds)
    with trial.server.client() as client:
        client.must("create", "/setting", b"right")
        client.must("set", "/setting", b"wrong")
    time.sleep(trial.seconds / 2)
    ballast = trial.stack.enter_context(tempfile.TemporaryFile(dir=trial.server.folder))
    os.posix_fallocate(ballast.fileno(), 0, disks.room(trial.server.folder) - (170 << 20))
    time.sleep(15)  # longer than the history waits for the log to give way
    subprocess.run(trial.command("undo", "--yes", "/setting"), stdout=subprocess.DEVNULL, check=False)
    with trial.server.client() as client:
        return {"failures": client.must("get", "/setting")[0] != b"right"}


@dataclasses.dataclass
class Day:
    title: str
    measure: Callable[[Trial], Round]
    rounds: int | None = None  # if not as many as were asked for


DAYS = {
    "watchers": Day("300 watchers read a changed node of 600 kB", watchers),
    "herd": Day("1,000 clients reconnect, and read 200 kB each", herd),
    "large-sets": Day("One client sets 900 kB", large_sets),
    "bystander": Day("A client reads 20 kB while 800 read 900 kB over 400 Mbit/s", bystander, 1),
    "neighbour": Day("Four writers; a neighbour syncs 160 MB every 5 s", neighbour),
    "hiccups": Day("Lock hand-offs among 8; five syncs of 30 ms every 5 s", hiccups),
    "stop": Day("SIGTERM after a run of 500 sets/s", stop, 1),
    "backup": Day("A backup after a run of 2,000 sets/s", backup, 1),
    "light-backup": Day("A backup beside one writer", light_backup, 1),
    "resync": Day("An empty member joins during 2,000 sets/s", resync, 1),
    "low-space": Day("`pando undo` after free space has dropped to 170 MiB", low_space, 1),
}
