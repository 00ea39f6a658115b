#!/usr/bin/env python3
"""install_guides.py SOURCE_DIR DOC_DIR: run by `meson install`. Installs the README and the guides.

Their links are written for the source tree. A link to a manual page becomes its name, since pages are read with man(1)
and may belong to another package. Any other file that is linked to is installed too, under DOC_DIR/source."""

import os
import pathlib
import re
import sys

CODE_OR_LINK = re.compile(r"^ *```.*?^ *```$|\[([^\]]*)\]\(([^)#\s:]+)(#[^)\s]*)?\)", re.M | re.S)


def install(data: bytes, target: pathlib.Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(data)
    if not os.environ.get("MESON_INSTALL_QUIET"):
        print(f"Installing {target}")


def install_page(page: pathlib.Path, source: pathlib.Path, doc: pathlib.Path) -> None:
    installed = doc / page.relative_to(source)

    def relink(match: re.Match[str]) -> str:
        text, path, anchor = match.groups("")
        if not path:
            return match[0]
        target = pathlib.Path(os.path.normpath(page.parent / path))
        if target.parent == source / "man":
            name = "{}({})".format(*target.stem.rsplit(".", 1))
            return text if name in text else f"{text} (see {name})"
        if target.suffix == ".md":
            return match[0]
        base = doc if target.is_relative_to(source / "docs") else doc / "source"
        for file in sorted(target.iterdir()) if target.is_dir() else [target]:
            if not file.is_dir():
                install(file.read_bytes(), base / file.relative_to(source))
        return f"[{text}]({os.path.relpath(base / target.relative_to(source), installed.parent)}{anchor})"

    install(CODE_OR_LINK.sub(relink, page.read_text(encoding="utf-8")).encode(), installed)


def main() -> None:
    source = pathlib.Path(sys.argv[1]).resolve()
    doc = pathlib.Path(os.environ.get("DESTDIR", "") + sys.argv[2])
    os.umask(0o022)
    for page in sorted(source.glob("*.md")) + sorted(source.glob("docs/*/*.md")):
        install_page(page, source, doc)


if __name__ == "__main__":
    main()
