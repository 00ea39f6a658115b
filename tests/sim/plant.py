"""Builds a test program with a defect in one of its source files. The source tree and the build stay as they are."""
import argparse
import json
import os
import shlex
import subprocess
from pathlib import Path
from typing import NamedTuple


class Defect(NamedTuple):
    name: str
    file: str
    old: str  # occurs exactly once in the file
    new: str


class PlantError(Exception):
    """The defect no longer fits the source."""


def run(command: list[str], **options) -> subprocess.CompletedProcess:
    """Freed memory is overwritten at once, so that a use of it shows."""
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                          env=dict(os.environ, MALLOC_PERTURB_="165"), check=False, **options)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--source", type=Path, default=Path(__file__).resolve().parents[2])
    parser.add_argument("--build", type=Path)
    parser.add_argument("--only", default="")


class Planter:
    def __init__(self, args: argparse.Namespace, scratch: str):
        self.source = args.source.resolve()
        self.build = (args.build or self.source / "build").resolve()
        self.scratch = Path(scratch)
        self.units = json.loads((self.build / "compile_commands.json").read_text())

    def text_with(self, defect: Defect) -> str:
        text = (self.source / defect.file).read_text()
        if text.count(defect.old) != 1:
            raise PlantError(f"{defect.file} has {text.count(defect.old)} times: {defect.old}")
        return text.replace(defect.old, defect.new)

    def must_run(self, command: list[str]) -> str:
        ended = run(command, cwd=self.build)
        if ended.returncode != 0:
            raise PlantError("does not build\n" + ended.stdout)
        return ended.stdout

    def plant(self, defect: Defect, target: str) -> str:
        """Returns the path of the defective program, until the next call. The build must have made the target."""
        original = self.source / defect.file
        copy, planted, program = (str(self.scratch / name) for name in (original.name, "planted.o", "program"))
        Path(copy).write_text(self.text_with(defect))
        units = [unit for unit in self.units if os.path.normpath(self.build / unit["file"]) == str(original)]
        compiler = shlex.split(units[0]["command"])
        self.must_run([*compiler[:compiler.index("-MD")], "-w", "-O1", "-g0", "-c", copy, "-o", planted])
        link = shlex.split(self.must_run(["ninja", "-t", "commands", "-s", target]))
        at = link.index("-o")
        # The defective object comes first, so that the linker does not take an archive's own.
        link[at:at + 2] = ["-o", program, planted]
        sound = {unit["output"] for unit in units}
        self.must_run([word for word in link if word not in sound])
        return program
