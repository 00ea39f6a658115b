"""Makes a static archive whose only global names are those of the API.

Hidden visibility has no effect on a static link, so the names that a library's files share would collide with a
program's. Once those files are linked into one object, the names can be local to it."""

import argparse
import os
import subprocess
import tempfile


def toolchain_program(compiler: list[str], name: str) -> str:
    """A cross compiler has binutils of its own."""
    return subprocess.check_output([*compiler, "-print-prog-name=" + name], text=True).strip()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output")
    parser.add_argument("code", help="an archive that is taken whole")
    parser.add_argument("parts", nargs="*", help="archives from which it takes what it needs")
    parser.add_argument("--compiler", nargs=argparse.REMAINDER, required=True)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=os.path.dirname(args.output)) as work:
        archive = os.path.join(work, os.path.basename(args.output))
        merged = os.path.splitext(archive)[0] + ".o"
        subprocess.check_call([*args.compiler, "-r", "-nostdlib", "-o", merged, "-Wl,--whole-archive", args.code,
                               "-Wl,--no-whole-archive,--start-group", *args.parts, "-Wl,--end-group"])
        # The linker discards a section group that the program has too, and a local name would then point nowhere.
        subprocess.check_call([toolchain_program(args.compiler, "objcopy"), "--remove-section=.group", "--wildcard",
                               "--keep-global-symbol=pando_*", "--localize-hidden", merged])
        subprocess.check_call([toolchain_program(args.compiler, "ar"), "rcsD", archive, merged])
        os.replace(archive, args.output)


if __name__ == "__main__":
    main()
