"""The settings of Sphinx, for tools/manual."""

import pathlib
import re
from typing import Any

project = "pando"
extensions = ["myst_parser"]
# Links name a heading as GitHub does.
myst_heading_anchors = 4
# It would turn the two hyphens of an option into a dash.
smartquotes = False
highlight_language = "none"
# Excerpts and Helm's templates need not be valid in their language.
suppress_warnings = ["misc.highlighting_failure"]

html_theme = "furo"
html_static_path = ["static"]
html_css_files = ["pando.css"]
html_copy_source = False
html_show_copyright = False
html_use_index = False
# For these, the search would fetch each page, which browsers forbid without a web server.
html_show_search_summary = False
html_search_scorer = str(pathlib.Path(__file__).with_name("search.js"))


def note_settings(app: Any, _name: str, source: list[str]) -> None:
    """Makes each setting a hit of the search, at the anchor that to_sphinx.py has given it."""
    for key in dict.fromkeys(re.findall(r'<a id="key-(.*?)"', source[0])):
        app.env.get_domain("std").note_object("setting", key, "key-" + key)


def setup(app: Any) -> None:
    app.add_object_type("setting", "setting")
    app.connect("source-read", note_settings)
