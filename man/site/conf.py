"""The settings of Sphinx, for tools/manual."""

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
