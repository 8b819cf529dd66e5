"""Every optimized build must compile dropped_store.swift correctly, with any profile or none."""

import functools
import gzip
import itertools
import json
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

from harness.processes import output
from harness.program import ROOT, executable

SAMPLE = pathlib.Path(__file__).with_name("dropped_store.swift")
FLAGS, PROFILE = "Sources/Packaging/release-flags", "Sources/Packaging/kv.profdata.gz"
SUM = str(sum(range(1, 101)))


def compiler_options(text):
    return re.findall(r"-Xswiftc (\S+)", text.replace("\\\n", " "))


def release_options():
    return compiler_options(output(["make", "-C", ROOT, "--dry-run", "build"]))


class OptimizerTests(unittest.TestCase):
    def result(self, options):
        with tempfile.TemporaryDirectory() as directory:
            output(["swiftc", "-parse-as-library", "-O", *options, str(SAMPLE), "-o", f"{directory}/sample"])
            return output([f"{directory}/sample"]).strip()

    def test_the_release_options_keep_the_store(self):
        self.assertEqual(self.result(release_options()), SUM)

    def test_the_manifest_protects_packages_that_depend_on_ours(self):
        with tempfile.TemporaryDirectory() as scratch:
            command = ["swift", "package", "--package-path", ROOT, "--scratch-path", scratch, "dump-package"]
            targets = json.loads(output(command))["targets"]
        flags = set()
        for target in targets:
            if target.get("path", "").startswith("Sources/") and any(
                pathlib.Path(ROOT, target["path"]).rglob("*.swift")
            ):
                used = [one for one in target["settings"] if one.get("condition", {}).get("config") != "debug"]
                settings = [setting["kind"].get("unsafeFlags", {}).get("_0", []) for setting in used]
                flags.add(tuple(flag for setting in settings for flag in setting))
        self.assertEqual({self.result(options) for options in flags}, {SUM})

    def test_the_image_has_the_release_options(self):
        dockerfile = pathlib.Path(ROOT, "docker/Dockerfile").read_text()
        self.assertIn(f"flags=$({FLAGS})", dockerfile)
        self.assertEqual(compiler_options(dockerfile), [])
        self.assertEqual(compiler_options(output([f"{ROOT}/{FLAGS}"])), release_options())

    @functools.cached_property
    def checkout(self):
        """Its path needs quoting."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "my checkout")
        (root / FLAGS).parent.mkdir(parents=True)
        for script in (FLAGS, "Sources/Packaging/precompile-headers"):
            shutil.copy(f"{ROOT}/{script}", root / script)
        return root

    def flags_with(self, profile, *arguments):
        """The script's options and warning in that checkout."""
        if profile is not None:
            (self.checkout / PROFILE).write_bytes(profile)
        done = subprocess.run([self.checkout / FLAGS, *arguments], capture_output=True, text=True, check=True)
        return shlex.split(done.stdout), done.stderr

    def test_the_committed_profile_is_used(self):
        packed = pathlib.Path(ROOT, PROFILE).read_bytes()
        flags, warning = self.flags_with(packed)
        self.assertEqual(warning, "")
        self.assertEqual(pathlib.Path(flags[-1].removeprefix("-ir-profile-use=")).read_bytes(), gzip.decompress(packed))

    def test_a_missing_or_unreadable_profile_is_left_out(self):
        plain, _ = self.flags_with(None, "plain")
        for profile in (None, b"", b"not compressed", gzip.compress(b"not a profile")):
            with self.subTest(profile):
                flags, warning = self.flags_with(profile)
                self.assertEqual(flags, plain)
                self.assertIn(f"{PROFILE} is missing, or this compiler cannot read it", warning)

    def test_only_the_listed_modules_are_unoptimized(self):
        flags, _ = self.flags_with(None, "plain")
        options = [value for name, value in itertools.pairwise(flags) if name == "-Xswiftc"]
        source, program = self.checkout / "main.swift", self.checkout / "program"
        source.write_text("print(_isDebugAssertConfiguration())")
        for module, expected in (("NIOHTTP2", "true"), ("NIOHTTP", "false"), ("KVNode", "false")):
            output(["swiftc", "-O", "-module-name", module, *options, str(source), "-o", str(program)])
            self.assertEqual(output([str(program)]).strip(), expected, module)

    def test_every_listed_module_exists(self):
        listed = re.search(r"^unoptimized=\((.*?)\)", pathlib.Path(ROOT, FLAGS).read_text(), re.M | re.S)[1].split()
        built = {path.stem for path in pathlib.Path(ROOT, ".build").glob("*/Modules/*.swiftmodule")}
        self.assertEqual(set(listed) - built, set())

    def test_the_binary_has_no_icu(self):
        self.assertIsNone(re.search(rb"icudt\d", pathlib.Path(executable()).read_bytes()))

    def test_optimized_mutants_keep_the_store(self):
        lists = pathlib.Path(ROOT, "Tests/Simulation/Mutants").glob("*.toml")
        builds = [re.search(r'^build = \["(.*)"\]', path.read_text(), re.MULTILINE)[1] for path in lists]
        optimized = [line for line in builds if re.search(r"-c release|-Xswiftc -O\b", line)]
        self.assertEqual({self.result(compiler_options(line)) for line in optimized}, {SUM})
