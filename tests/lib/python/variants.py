"""A plugin for pytest: the options of a file of tests, and the variants in which the tiers run it.

    OPTIONS = {"seed": 1, "rounds": 20}      the defaults, which --set changes; a case reads t.options.rounds
    VARIANTS = [
        Variant("plain", pytest.mark.quick),
        Variant("long", pytest.mark.long, rounds=300),
        Variant("zookeeper", pytest.mark.interop, zookeeper=True),
    ]

Each case exists once for each variant, with that variant's markers, and with its name unless that is "plain". A file
that is run in only one way has pytestmark instead. Without -m, the costly cases run only if nothing else is selected.
"""

import ast
import dataclasses
import types

import pytest

import built

COSTLY = {"slow", "long", "apps", "hosts", "install"}
# Every file has these, and each is an option of the command line.
COMMON = {"zookeeper": False, "etcd": False, "consul": False, "record": None}
BY_HAND = "zookeeper", "etcd", "consul", "is_recording"


class Variant:
    """With `parts` it is a sweep, and each part runs by itself; see sweep.py. `prepare` runs before its fixtures."""

    def __init__(self, name, *marks, parts=1, prepare=None, **options):
        self.name, self.marks, self.parts, self.prepare, self.options = name, marks, parts, prepare, options


@dataclasses.dataclass(eq=False)
class Run:
    """A part of a variant, with the values of all options."""

    name: str
    variant: Variant
    options: types.SimpleNamespace


def pytest_addoption(parser):
    group = parser.getgroup("pando")
    for name in "ZooKeeper", "etcd", "Consul":
        group.addoption("--" + name.lower(), action="store_true", help=f"run against a real {name}, as the control")
    group.addoption("--record", metavar="NAME", help="write the archives that a file of tests opens, under this name")
    group.addoption("--set", action="append", default=[], metavar="NAME=VALUE", dest="settings",
                    help="change one of a file's OPTIONS; the value is a Python literal, or else text")
    group.addoption("--part", type=int, metavar="N", help="run only the Nth part of each sweep, counted in a circle")


def given_options(config):
    def value_of(text):
        try:
            return ast.literal_eval(text)
        except (SyntaxError, ValueError):
            return text

    given = {name: config.getoption(name) for name in COMMON if config.getoption(name)}
    return given | {name: value_of(text) for name, _, text in (word.partition("=") for word in config.option.settings)}


def as_arguments(config):
    """The options of this plugin, for another pytest process."""
    return [f"--set={name}={value!r}" for name, value in given_options(config).items()]


def runs_of(config, module):
    """Made once, since pytest sets a file's fixtures up again when their parameter is another object."""
    known = config.stash.setdefault(_RUNS, {})
    if module not in known:
        known[module] = list(_make_runs(module, given_options(config), not config.option.markexpr))
    return known[module]


_RUNS = pytest.StashKey[dict]()


def _make_runs(module, given, drops_copies):
    defaults, seen = COMMON | getattr(module, "OPTIONS", {}), []
    for variant in getattr(module, "VARIANTS", [Variant("plain")]):
        if unknown := variant.options.keys() - defaults.keys():
            raise KeyError(f"the variant {variant.name} sets {unknown}, which OPTIONS lacks")
        values = defaults | variant.options | {name: given[name] for name in given.keys() & defaults.keys()}
        # The command line may have made it a copy of an earlier one.
        if given and drops_copies and (values, variant.prepare) in seen:
            continue
        seen.append((values, variant.prepare))
        for number in range(1, variant.parts + 1):
            name = variant.name if variant.parts == 1 else f"{variant.name}-{number}"
            yield Run(name, variant, types.SimpleNamespace(**values, part=(number, variant.parts),
                                                           is_recording=values["record"] is not None))


def _holds(marks, options):
    return all(getattr(options, name) == value
               for mark in marks if mark.name == "when" for name, value in mark.kwargs.items())


def pytest_generate_tests(metafunc):
    runs = runs_of(metafunc.config, metafunc.module)
    mark = metafunc.definition.get_closest_marker("parametrize_by")
    names = [name.strip() for name in mark.args[0].split(",")] if mark else []
    rows = []
    for run in runs:
        words = [] if run.name == "plain" else [run.name]
        # A mapping from each case's name to its value, or to a tuple of them.
        for name, values in (mark.args[1](run.options) if mark else {None: ()}).items():
            rows.append(pytest.param(run, *([values] if len(names) == 1 else values), marks=run.variant.marks,
                                     id="-".join(words + [name] * bool(mark)) or pytest.HIDDEN_PARAM))
    metafunc.parametrize(["options", *names], rows, indirect=["options"], scope="module")


@pytest.fixture(scope="module", autouse=True)
def options(request):
    """The values of the file's OPTIONS in this variant."""
    run = getattr(request, "param", None) or runs_of(request.config, request.module)[0]
    if run.variant.prepare:
        run.variant.prepare()
    return run.options


def run_of(item):
    """A case of unittest has no parameters."""
    return item.callspec.params["options"] if hasattr(item, "callspec") else runs_of(item.config, item.module)[0]


def _exists(item):
    return _holds(item.iter_markers(), run_of(item).options)


def _check_reach(config, items):
    """A case that no variant has would never run, and nobody would notice."""
    reached = {item.function for item in items if _exists(item)}
    for item in items:
        is_by_hand = any(mark.kwargs.get(name) for mark in item.iter_markers("when") for name in BY_HAND)
        if item.function not in reached and not is_by_hand:
            raise pytest.UsageError(f"{item.nodeid}: no variant has this case; add one to VARIANTS")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_collection_modifyitems(config, items):
    given = given_options(config)
    unknown = given.keys() - {name for item in items for name in vars(run_of(item).options)}
    if unknown and items and not config.option.worker:
        raise pytest.UsageError(f"--set: no selected file has {', '.join(unknown)} among its OPTIONS")
    if not given and not config.getoption("lf", False) and not any("::" in word for word in config.args):
        _check_reach(config, items)
    items[:] = filter(_exists, items)
    position = {item: number for number, item in enumerate(items)}
    yield
    runs = {run_of(item) for item in items}
    items += [item for item in position.keys() - items if item.get_closest_marker("first") and run_of(item) in runs]
    # pytest groups cases by their parameters, but those of a file build on each other in the order of the source.
    items.sort(key=position.get)
    left_out = []
    if not config.option.markexpr:
        failed = config.cache.get("cache/lastfailed", {}) if config.getoption("lf", False) else {}
        costly = [item for item in items
                  if item.nodeid not in failed and any(mark.name in COSTLY for mark in item.iter_markers())]
        left_out = costly if len(costly) < len(items) else []
    if (part := config.option.part) is not None:
        left_out += [item for item in items if (of := run_of(item).options.part)[0] != (part - 1) % of[1] + 1]
    if left_out := dict.fromkeys(left_out):
        config.hook.pytest_deselected(items=list(left_out))
        items[:] = [item for item in items if item not in left_out]


def pytest_runtest_setup(item):
    for mark in item.iter_markers("needs"):
        for feature in mark.args:
            if not built.features()[feature]:
                pytest.skip("it needs a build with " + feature)
