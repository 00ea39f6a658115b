"""The command line of a benchmark that uses the tests' servers."""

import argparse
import os

import pandotest


def parse(description, more=None):
    """(the options, the class of the server). `more` adds options to the parser."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--pandod", type=os.path.abspath, default=pandotest.Pandod.path,
                        help="the server to measure (default: %(default)s)")
    parser.add_argument("--zookeeper", action="store_true", help="measure Debian's ZooKeeper instead")
    if more:
        more(parser)
    options = parser.parse_args()
    if options.zookeeper and pandotest.ZooKeeper.missing():
        parser.error("ZooKeeper needs %s" % pandotest.ZooKeeper.missing())
    pandotest.Pandod.path = options.pandod
    return options, pandotest.ZooKeeper if options.zookeeper else pandotest.Pandod
