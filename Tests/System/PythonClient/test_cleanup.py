"""The asyncio client in the cleanup of a cancelled task, where `asyncio.timeout` fails before Python 3.11.3."""

import asyncio
import os
import socket
import subprocess
import sys
import unittest
from unittest import mock

from async_case import collect
from kvstore import Reset, Unavailable, _admission
from test_async_scripted import ScriptedCase
from test_streams import event, stream

SYSTEM_PYTHON = "/usr/bin/python3"


class CleanupTests(ScriptedCase):
    async def in_cleanup(self, work):
        async def clean_up():
            asyncio.current_task().cancel()
            with self.assertRaises(asyncio.CancelledError):
                await asyncio.sleep(0)
            return await work

        (result,) = await asyncio.gather(clean_up(), return_exceptions=True)
        return result

    async def test_a_watch_is_stopped(self):
        """Each wait for a lock ends in this way."""
        _, client = self.serve(stream(event("reset"), then=self.proceed))
        async with client.watch() as watch:
            self.assertEqual(await anext(watch), Reset())
            asyncio.get_running_loop().call_later(0.05, watch._stop)
            self.assertEqual(await self.in_cleanup(collect(watch)), [])

    async def test_a_call_times_out_behind_others(self):
        with mock.patch.object(_admission, "_RUNNING_CALLS", 0):
            _, client = self.serve(self.hang)
        self.assertIsInstance(await self.in_cleanup(client.get("k", timeout=0.01)), Unavailable)

    async def test_a_call_times_out_while_connecting(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        client = self.connect(f"https://127.0.0.1:{silent.getsockname()[1]}")
        self.enterContext(mock.patch("kvstore._selector._Selector._is_usable", return_value=True))
        self.assertIsInstance(await self.in_cleanup(client.get("k", timeout=0.05)), Unavailable)


class SystemPythonTests(unittest.TestCase):
    def test_cleanup_on_the_python_of_the_distribution(self):
        """Debian 12 has 3.11.2."""
        is_affected = "import sys; sys.exit(not (3, 11) <= sys.version_info < (3, 11, 3))"
        if not os.path.exists(SYSTEM_PYTHON) or subprocess.run([SYSTEM_PYTHON, "-c", is_affected]).returncode:
            self.skipTest(f"{SYSTEM_PYTHON} is not Python 3.11.0 to 3.11.2")
        own = [path for path in sys.path if not path.startswith((sys.base_prefix, sys.prefix))]
        command = [SYSTEM_PYTHON, "-B", "-m", "unittest", "test_cleanup.CleanupTests"]
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(own)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
