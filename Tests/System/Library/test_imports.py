"""What a program gets with an import, beyond the declarations that `make api-check` compares."""

import pathlib
import sys
import tempfile
import unittest

from harness.processes import output
from harness.program import ROOT

sys.path.append(f"{ROOT}/Tests/System/Compatibility")

import swift_api


class ImportTests(unittest.TestCase):
    def test_the_extensions_of_foundation_need_no_import_of_their_own(self):
        options = dict(swift_api.products(pathlib.Path(ROOT)))
        source = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "main.swift")
        for module in ("KVClient", "KVServer", "KVStore", "KVStoreTesting"):
            with self.subTest(module):
                source.write_text(
                    f"import {module}\nfunc text(_ error: any Error) {{ _ = error.localizedDescription }}"
                )
                self.assertEqual(output(["swiftc", "-typecheck", *map(str, options[module]), str(source)]), "")
