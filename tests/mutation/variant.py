"""Programs of a meson build with some sources replaced. The source tree and the build are only read."""
import functools
import json
import shlex
import subprocess
from pathlib import Path


def is_shared_library(word: str) -> bool:
    """Whether a word of a link command is a shared library that the build makes."""
    return ".so." in Path(word).name and not word.startswith(("/", "-"))


class Build:
    """How a build directory compiles and links."""

    def __init__(self, path: Path) -> None:
        self.path = path
        info = json.loads((path / "meson-info/meson-info.json").read_text())
        self.root = Path(info["directories"]["source"])
        self.objects: dict[str, tuple[Path, list[str]]] = {}  # each with its source and command
        for entry in json.loads((path / "compile_commands.json").read_text()):
            self.objects[entry["output"]] = ((path / entry["file"]).resolve(), shlex.split(entry["command"]))
        self.link_command = functools.cache(self._link_command)
        self.members = functools.cache(self._members)

    def run(self, command: list[str]) -> str:
        return subprocess.run(command, cwd=self.path, check=True, capture_output=True, text=True).stdout

    def _link_command(self, program: str) -> list[str]:
        return shlex.split(self.run(["ninja", "-t", "commands", "-s", program]))

    def _members(self, archive: str) -> list[str]:
        return [name for name in self.objects if name.startswith(archive + ".p/")]

    def objects_of(self, file: str) -> list[str]:
        """A source that several libraries compile has several."""
        return [name for name, (source, _) in self.objects.items() if source == self.root / file]

    def sources_of(self, program: str) -> set[Path]:
        names = [name for word in self.link_command(program) for name in self.members(word) or [word]]
        shared = [self.sources_of(word) for word in set(self.link_command(program)) - {program}
                  if is_shared_library(word)]
        return {self.objects[name][0] for name in names if name in self.objects}.union(*shared)

    def compile(self, like: str, source: Path, output: Path) -> None:
        """Compiles a source with the options of the object `like`, and without warnings."""
        original, command = self.objects[like]
        options = command[:command.index("-MD")]
        options += ["-w", "-fdiagnostics-color=never", "-iquote", str(original.parent)]
        self.run(options + ["-c", str(source), "-o", str(output)])

    def code_of(self, path: Path, scratch: Path) -> bytes:
        """An object file without what depends on columns and directories."""
        self.run(["objcopy", "--strip-debug", str(path), str(scratch)])
        return scratch.read_bytes()


class Variant:
    """Compiles and links only what is asked for, once."""

    def __init__(self, build: Build, directory: Path, texts: dict[str, str], extra: tuple[str, ...] = ()) -> None:
        self.build, self.directory, self.extra = build, directory, list(extra)
        self.texts = {build.root / file: text for file, text in texts.items()}
        self.made: dict[str, str] = {}
        directory.mkdir()

    def _place(self, name: str) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def _object(self, name: str) -> str:
        original, command = self.build.objects[name]
        source = self._place(f"{name}.d/{original.name}")
        source.write_text(f'#line 1 "{command[-1]}"\n{self.texts[original]}')  # the same __FILE__ and __LINE__
        self.build.compile(name, source, self._place(name))
        return str(self._place(name))

    def _archive(self, name: str) -> str:
        members = [str(self.build.path / self.input(member)) for member in self.build.members(name)]
        self.build.run(["ar", "csrDT", str(self._place(name))] + members)
        return str(self._place(name))

    def _is_replaced(self, name: str) -> bool:
        return name in self.build.objects and self.build.objects[name][0] in self.texts

    def input(self, word: str) -> str:
        """What takes the place of a word in a link command. Raises CalledProcessError if it does not compile."""
        if word not in self.made:
            if self._is_replaced(word):
                self.made[word] = self._object(word)
            elif is_shared_library(word):
                return word if self.build.sources_of(word).isdisjoint(self.texts) else self.program(word)
            elif any(self._is_replaced(member) for member in self.build.members(word)):
                self.made[word] = self._archive(word)
        return self.made.get(word, word)

    def program(self, name: str) -> str:
        if name not in self.made:
            # A replaced library has no soname, so it is loaded by its path. The others are found in the build.
            origin = str((self.build.path / name).parent)
            command = [str(self._place(name)) if word == name else self.input(word).replace("$ORIGIN", origin)
                       for word in self.build.link_command(name) if not word.startswith("-Wl,-soname")]
            self.build.run(command + self.extra + ["-Wl,--strip-debug"])
            self.made[name] = str(self._place(name))
        return self.made[name]
