"""Builds the Debian package, the tarball and the clients' packages, and checks them in temporary directories.

Nothing is installed on the machine. Requires the tools from `make package-dependencies`.
"""

import configparser
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
PACKAGING = ROOT / "Sources/Packaging"
CLIENT = "Sources/Clients/Python"
JAVASCRIPT = "Sources/Clients/JavaScript"
PYTHON = ROOT / ".build/python/bin/python"
KV = pathlib.Path(os.environ["KV_EXECUTABLE"]).resolve()
# kv rejects unknown KV_ variables, and a commit hook's GIT_ variables would redirect git to the real repository.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("KV_", "GIT_"))}

PICKLE_CHECK = """
import kvstore, pickle
entry = kvstore.Entry("key", b"value", "1.2.3")
assert b"ckvstore\\nEntry\\n" in pickle.dumps(entry, 0)
assert pickle.loads(pickle.dumps(entry)) == entry
for error in kvstore.Conflict("text", "1.2.3"), kvstore.OutcomeUnknown("text", code="timeout"):
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), copy.args, vars(copy)) == (type(error), error.args, vars(error))
"""


def run(*command, cwd=None, status=0, **variables):
    """Returns the command's output. The strict umask exposes files whose mode the packaging does not set."""
    result = subprocess.run(command, cwd=cwd, env=ENVIRONMENT | variables, umask=0o077, capture_output=True, text=True)
    if result.returncode != status:
        raise AssertionError(f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


class PackageCase(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-packages-")))
        self.version = run(PACKAGING / "version", KV)

    def repository_url(self):
        """Commits the working copy to a new repository, so that uncommitted changes are tested too."""
        copy = self.directory / "repository"
        for client in (CLIENT, JAVASCRIPT):
            shutil.copytree(ROOT / client, copy / client, symlinks=True)
        for name in ("pyproject.toml", "package.json", "README.md", "LICENSE", ".gitignore"):
            shutil.copy(ROOT / name, copy)
        git = ("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false")
        for arguments in (["init"], ["add", "."], ["commit", "--message", "Add the client"]):
            run(*git, *arguments, cwd=copy)
        return f"git+{copy.as_uri()}"


class ServerTests(PackageCase):
    def check_tree(self, tree, prefix, licence):
        self.assertEqual(run(tree / "bin/kv", "version", cwd="/"), run(KV, "version"))
        self.assertEqual([path for path in tree.rglob("*") if path.stat().st_mode & 0o777 not in (0o644, 0o755)], [])
        self.assertIn("Apache License", (tree / "share/doc/kvstore" / licence).read_text())
        for name in ("share/man/man1/kv.1.gz", "share/doc/kvstore/docs/http.md", "include/kv_backend.h"):
            self.assertGreater((tree / name).stat().st_size, 0)
        for name in ("alerts.yml", "dashboard.json", "prometheus.yml"):
            self.assertGreater((tree / "share/doc/kvstore/configs/monitoring" / name).stat().st_size, 0)
        for name in ("kv-node@", "kv-joined@", "kv-controller"):
            unit = configparser.ConfigParser(interpolation=None)
            unit.read_string((tree / f"lib/systemd/system/{name}.service").read_text())
            self.assertEqual(unit["Unit"]["StartLimitIntervalSec"], "0")
            self.assertEqual(unit["Service"]["ExecStart"].split()[0], f"{prefix}/bin/kv")

    def run_maintainer_script(self, root, name, action):
        """Runs a script against `root` with mock systemd commands, and returns their arguments."""
        script = re.sub(r" (?=/(run|etc|var)/)", f" {root}", (root / "DEBIAN" / name).read_text())
        mocks = 'systemctl() { echo "$@"; }; deb-systemd-invoke() { echo "$@"; }\n'
        return run("bash", "-c", mocks + script, name, action)

    def check_removal(self, root):
        self.assertEqual(self.run_maintainer_script(root, "prerm", "remove"), "")
        (root / "run/systemd/system").mkdir(parents=True)
        self.assertEqual(self.run_maintainer_script(root, "prerm", "upgrade"), "")
        stopped = self.run_maintainer_script(root, "prerm", "remove")
        self.assertEqual(stopped, "stop kv-node@*.service kv-joined@*.service kv-controller.service")
        enabled = root / "etc/systemd/system/multi-user.target.wants"
        files = [enabled / f"{name}.service" for name in ("kv-node@worker1", "kv-joined@worker5", "ssh")]
        files += [root / "var/lib/kv/data"]
        for file in files:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.touch()
        for action, remaining in (("remove", files), ("purge", files[2:])):
            self.assertEqual(self.run_maintainer_script(root, "postrm", action), "daemon-reload")
            self.assertEqual([file for file in files if file.exists()], remaining)

    @unittest.skipUnless(shutil.which("dpkg"), "requires a Debian-based system")
    def test_debian_package(self):
        run(PACKAGING / "deb", KV, self.directory, DPKG_DEB_COMPRESSOR_TYPE="none")
        [package] = self.directory.glob(f"kvstore_{self.version}_*.deb")
        dependencies = run("dpkg-deb", "--field", package, "Depends")
        for library in ("libc6", "libgcc-s1", "liblmdb0", "libsqlite3-0", "zlib1g"):
            self.assertIn(f"{library} (>= ", dependencies)
        root = self.directory / "root"
        run("dpkg-deb", "--raw-extract", package, root)
        self.check_tree(root / "usr", "/usr", "copyright")
        self.assertTrue((root / "usr/share/doc/kvstore/changelog.gz").exists())
        self.check_removal(root)

    @unittest.skipUnless(shutil.which("dpkg"), "requires a Debian-based system")
    def test_rocksdb_package_provides_the_backend(self):
        if subprocess.run(["pkg-config", "--exists", "rocksdb"]).returncode != 0:
            self.skipTest("install the RocksDB headers with `make plugins`")
        library = ".build/plugins/libkv_rocksdb.so"
        run("make", "--silent", library, cwd=ROOT)
        run(PACKAGING / "deb-rocksdb", KV, ROOT / library, self.directory)
        [package] = self.directory.glob(f"kvstore-rocksdb_{self.version}_*.deb")
        dependencies = run("dpkg-deb", "--field", package, "Depends")
        self.assertIn("librocksdb", dependencies)
        self.assertIn(f"kvstore (>= {self.version})", dependencies)
        self.assertNotIn("rocksdb", run("readelf", "--dynamic", KV))

        root = self.directory / "root"
        run("dpkg-deb", "--extract", package, root)
        self.assertEqual([path for path in root.rglob("*") if path.stat().st_mode & 0o777 not in (0o644, 0o755)], [])
        (root / "usr/bin").mkdir()
        kv = shutil.copy(KV, root / "usr/bin/kv")
        verify = (kv, "backend", "verify", "rocksdb", "--only", "damaged on the disk")
        self.assertIn("2 cases passed, 0 skipped, 0 failed", run(*verify, cwd=self.directory))
        # This shows that the packaged library was used, even if the machine has another.
        (root / "usr/lib/kvstore/libkv_rocksdb.so").write_text("not a library")
        self.assertEqual(run(*verify, cwd=self.directory, status=1), "")

    def test_tarball(self):
        run(PACKAGING / "tarball", KV, self.directory)
        [archive] = self.directory.glob(f"kvstore-{self.version}-linux-*.tar.gz")
        run("tar", "-xpf", archive, cwd=self.directory)
        self.check_tree(self.directory / archive.name.removesuffix(".tar.gz"), "/usr/local", "LICENSE")


class JavaScriptTests(PackageCase):
    def npm(self, *arguments, cwd):
        run("npm", *arguments, "--offline", "--no-audit", "--cache", self.directory / "cache", cwd=cwd)

    def install(self, source, name):
        """Installs the package in a new project, uses it there, and returns the contents of its files."""
        project = self.directory / name
        project.mkdir()
        (project / "package.json").write_text("{}")
        self.npm("install", source, cwd=project)
        program = "import { Client } from 'kvstore'; console.log(typeof new Client('127.0.0.1:1').get)"
        self.assertEqual(run("node", "--input-type=module", "--eval", program, cwd=project), "function")
        package = project / "node_modules/kvstore"
        return {str(path.relative_to(package)): path.read_bytes() for path in package.rglob("*") if path.is_file()}

    def test_tarball_and_git_url_install_the_same_typed_package(self):
        self.npm("pack", "--pack-destination", self.directory, cwd=ROOT)
        files = self.install(self.directory / f"kvstore-{self.version}.tgz", "tarball")
        self.assertEqual({name for name in files if JAVASCRIPT not in name}, {"LICENSE", "README.md", "package.json"})
        self.assertEqual(self.install(self.repository_url(), "git"), files)
        usage = shutil.copy(ROOT / "Tests/System/Packages/usage.mts", self.directory / "git")
        run("tsc", "--strict", "--noEmit", "--target", "es2022", "--module", "node16", usage)


class PythonTests(PackageCase):
    def pip(self, command, *arguments):
        run(PYTHON, "-m", "pip", command, "--no-index", "--no-build-isolation", "--no-cache-dir", *arguments)

    def install(self, source, name):
        """Returns the contents of the installed files, except pip's record of their origin."""
        target = self.directory / name
        self.pip("install", "--no-compile", "--target", target, source)
        files = [path for path in target.rglob("*") if path.name not in ("RECORD", "direct_url.json")]
        return {str(path.relative_to(target)): path.read_bytes() for path in files if path.is_file()}

    def test_wheel_and_git_urls_install_the_same_typed_package(self):
        self.pip("wheel", "--wheel-dir", self.directory, ROOT / CLIENT)
        [wheel] = self.directory.glob("kvstore-*-py3-none-any.whl")
        files, url = self.install(wheel, "wheel"), self.repository_url()
        self.assertTrue(any(name.endswith("/LICENSE") for name in files))
        self.assertEqual(self.install(url, "root"), files)
        self.assertEqual(self.install(f"{url}#subdirectory={CLIENT}", "subdirectory"), files)

        installed = {"cwd": self.directory, "PYTHONPATH": str(self.directory / "wheel")}
        run(sys.executable, "-c", PICKLE_CHECK, **installed)
        misuse = "import kvstore; kvstore.Client('host:1').put('key', 'text', ttl=kvstore.LONGEST_TTL)"
        errors = run(PYTHON, "-m", "mypy", "--strict", "-c", misuse, status=1, **installed)
        self.assertEqual(re.findall(r"error: .*\[(.*)\]", errors), ["arg-type"])

    def test_client_and_openapi_have_the_version_of_the_binary(self):
        client = run(sys.executable, "-B", "-c", "import kvstore; print(kvstore.__version__)", cwd=ROOT / CLIENT)
        api = json.loads((ROOT / "Sources/Network/HTTP/Assets/openapi.json").read_text())["info"]["version"]
        self.assertEqual((client, api), (self.version, self.version))
