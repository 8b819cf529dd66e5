"""Options that several scenarios have."""

import argparse

from harness.program import ROOT

BACKENDS = ("lmdb", "sqlite", "file")
BUILD = f"{ROOT}/.build"


def number(parser, flag, default, text="", minimum=1):
    """An integer or a float, like its default."""

    def number(word):
        if (value := type(default)(word)) < minimum:
            raise argparse.ArgumentTypeError(f"must be at least {minimum}")
        return value

    parser.add_argument(flag, type=number, default=default, help=f"{text} (%(default)s)")


def some_of(parser, flag, choices):
    parser.add_argument(flag, nargs="+", choices=list(choices), default=list(choices), help="(all)")


def backend(parser):
    parser.add_argument("--backend", choices=BACKENDS, default="lmdb", help="(%(default)s)")


def folder(parser):
    parser.add_argument("--folder", default=BUILD, help="the parent of the data directories (%(default)s)")
