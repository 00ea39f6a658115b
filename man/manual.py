"""The manual pages as they are installed: those in this directory, with what they take from the source filled in."""

from __future__ import annotations

import functools
import pathlib

import from_headers
import from_metrics
import from_schema


@functools.cache
def pages() -> dict[str, str]:
    """The Markdown of each page, by its file name."""
    texts = {path.name: path.read_text(encoding="utf-8") for path in sorted(pathlib.Path(__file__).parent.glob("*.md"))}
    texts.update(from_headers.expand({name: text for name, text in texts.items() if name.endswith(".3.md")}))
    texts["pando-metrics.7.md"] = from_metrics.expand(texts["pando-metrics.7.md"])
    return {name: from_schema.expand(text) for name, text in texts.items()}
