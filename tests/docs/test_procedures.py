"""The tests in tests/hosts take each block of the operator's guides, and ask for none that is missing.

Those tests are slow and need root, so this only reads their calls of blocks(GUIDE, HEADING, LANGUAGE)."""

import ast
import re

import pytest

import pages

pytestmark = pytest.mark.quick

GUIDES = ("deploying", "backup", "security", "membership", "upgrading", "monitoring")
# test_sessions.py runs the former, with the blocks that have a title. The latter are settings of Java clients.
OTHER_LANGUAGES = ("console", "properties")


def printed():
    """Yields (guide, heading, language, position among those) for each block."""
    for guide in GUIDES:
        for section in re.split(r"\n##+ ", pages.read(pages.ROOT / f"docs/operate/{guide}.md").removeprefix("# ")):
            seen = []
            for block in map(pages.block_of, pages.FENCE.finditer(section)):
                if not block.title and block.language not in OTHER_LANGUAGES:
                    yield guide, section.split("\n")[0], block.language, seen.count(block.language)
                seen.append(block.language)


def positions(parent, names_read):
    """Which items of a list this node uses."""
    match parent:
        case ast.Subscript(slice=ast.Constant(value=position)):
            return [position]
        case ast.Assign(targets=[ast.Tuple(elts=names)]):
            return [position for position, name in enumerate(names) if getattr(name, "id", None) in names_read]
    return [0]


def taken():
    """Yields the same for each block that a test uses."""
    nodes = [node for file in pages.ROOT.glob("tests/hosts/*.py") for node in ast.walk(ast.parse(pages.read(file)))]
    names_read = {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load)} - {"_"}
    for parent in nodes:
        for node in ast.iter_child_nodes(parent):
            match node:
                case ast.Call(func=ast.Name(id="blocks"),
                              args=[ast.Constant(value=guide), ast.Constant(value=heading), *rest]) if guide in GUIDES:
                    for position in positions(parent, names_read):
                        yield guide, heading, rest[0].value if rest else "sh", position


def test_all_are_taken(t):
    """Each block of the operator's guides has a test."""
    in_guides, in_tests = set(printed()), set(taken())
    t.ok(in_guides, "the guides have blocks")
    t.eq(sorted(in_guides - in_tests), [], "blocks that no test in tests/hosts runs")
    t.eq(sorted(in_tests - in_guides), [], "blocks that a test wants, and the guides lack")
